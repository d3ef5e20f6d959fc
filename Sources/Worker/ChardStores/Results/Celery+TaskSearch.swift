import CeleryProtocol
import ChardClient
import ChardRedis

/// What beat and the process engine need when they search for a task that may be lost.
extension Celery {
    /// The levels of Celery's native delayed delivery.
    private static let celeryDelayLevels = 0..<28
    private static let delayCountTimeout = Duration.seconds(5)
    /// A round of a shared search blocks the next one for at most this many intervals, in case its worker dies.
    private static let roundTimeoutInIntervals = 4
    private static let minRoundTimeout = Duration.seconds(10)
    private static let searchRecordLifetimeSeconds = 30 * 86_400

    /// Whether tasks of this name wait for a slot or for the end of a pause.
    package func mayHaveParked(_ task: String, of queue: String) async throws -> Bool {
        guard holdStore != nil else { return false }
        let flow = try FlowControl(self)
        let lines = try await flow.lines().filter { $0.queue == queue }
        guard !lines.isEmpty else { return false }

        let pausesOfOtherTasks = try await flow.pauses().filter { pause in
            guard let pattern = pause.task else { return false }
            return !GlobPattern(pattern).matches(task)
        }
        let ownLines = lines.filter { line in
            if let lineTask = line.task { return lineTask == task }
            // A line that names no task may hold any, unless it belongs to a pause of other tasks.
            return !pausesOfOtherTasks.contains { $0.id == line.key }
        }
        guard !ownLines.isEmpty else { return false }

        for holdingQueue in Set(ownLines.map(\.holdingQueue)) {
            if try await hasReadyMessages(in: holdingQueue) { return true }
        }
        return try await hasReadyMessages(in: ParkedMessage.turns(of: queue))
    }

    private func hasReadyMessages(in queue: String) async throws -> Bool {
        guard let status = try await occupancy(of: queue) else { return false }
        return status.messages > 0
    }

    /// Whether any message is in one of Chard's delay queues.
    package func hasDelayedTasks() async throws -> Bool {
        try await publisher.perform(timeout: Self.delayCountTimeout) { (queues) throws(BrokerError) -> Bool in
            try queues.delayedCount() > 0
        }
    }

    /// Whether any message is in one of Celery's delay queues.
    package func hasCeleryDelays() async throws -> Bool {
        for level in Self.celeryDelayLevels {
            guard let queue = try await occupancy(of: "celery_delayed_\(level)") else { return false }
            if queue.messages > 0 { return true }
        }
        return false
    }

    /// Runs one round of a search that all workers share, unless another worker has run one within `interval`.
    ///
    /// - Parameter round: Gets the record that the previous round has returned.
    package func takeTurn(
        inSearch name: String,
        every interval: Duration,
        _ round: ([UInt8]?) async throws -> [UInt8]
    ) async throws {
        guard let results else { return }
        let client = results.client
        let recordKey = results.commands.globalPrefix + "chard-search-" + name
        let turnKey = recordKey + ".turn"

        let roundTimeout = max(interval * Self.roundTimeoutInIntervals, Self.minRoundTimeout)
        let claim = RedisCommand("SET", key: turnKey, "1", "NX", "PX", roundTimeout.milliseconds)
        guard try await client.send(claim).text == "OK" else { return }

        let previousRecord = try await client.send(RedisCommand("GET", key: recordKey)).bytes
        let record = try await round(previousRecord)
        _ = try await client.send(RedisCommand("SET", key: recordKey, record, "EX", Self.searchRecordLifetimeSeconds))
        // The next round may begin one interval after the end of this one.
        _ = try await client.send(RedisCommand("PEXPIRE", key: turnKey, interval.milliseconds))
    }
}
