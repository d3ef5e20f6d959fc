import CeleryProtocol
import ChardClient
import ChardRedis

/// What beat and the process engine need when they search for a task that may be lost.
extension Celery {
    /// The levels of Celery's native delayed delivery.
    private static let celeryDelayLevels = 0..<28

    /// Whether tasks of this name wait for a slot or for the end of a pause.
    package func mayHaveParked(_ task: String, of queue: String) async throws -> Bool {
        guard holdStore != nil else { return false }
        let flow = try FlowControl(self)
        let lines = try await flow.lines().filter { $0.queue == queue }
        guard !lines.isEmpty else { return false }
        let others = try await flow.pauses().filter { $0.task.map { GlobPattern($0).matches(task) } == false }
        let own = lines.filter { line in
            line.task.map { $0 == task } ?? !others.contains { $0.id == line.key }
        }
        for holding in Set(own.map(\.holdingQueue)) where try await occupancy(of: holding)?.messages ?? 0 > 0 {
            return true
        }
        guard !own.isEmpty else { return false }
        return try await occupancy(of: ParkedMessage.turns(of: queue))?.messages ?? 0 > 0
    }

    /// Whether any message is in one of Chard's delay queues.
    package func hasDelayedTasks() async throws -> Bool {
        try await publisher.perform(timeout: .seconds(5)) { (queues) throws(BrokerError) -> Bool in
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
        let key = results.commands.globalPrefix + "chard-search-" + name
        let turn = key + ".turn"
        let begin = RedisCommand("SET", key: turn, "1", "NX", "PX", max(interval * 4, .seconds(10)).milliseconds)
        guard try await client.send(begin).text == "OK" else { return }
        let record = try await round(try await client.send(RedisCommand("GET", key: key)).bytes)
        _ = try await client.send(RedisCommand("SET", key: key, record, "EX", 30 * 86_400))
        _ = try await client.send(RedisCommand("PEXPIRE", key: turn, interval.milliseconds))
    }
}
