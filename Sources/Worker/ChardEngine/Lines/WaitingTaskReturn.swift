import ChardIO
import Logging
import Synchronization

/// Returns a queue's parked and delayed tasks to the queue when its last Chard worker stops. Celery's workers then find
/// them, and so does an autoscaler that reads the queue's length.
package struct WaitingTaskReturn: EngineComponent {
    /// How far the return of one queue's tasks has come.
    private final class Progress: Sendable {
        private static let logInterval = Duration.seconds(5)
        private let state: Mutex<(count: Int, lastLog: MonotonicTime, isLast: Bool)>

        init(since start: MonotonicTime) { state = Mutex((0, start, true)) }

        var count: Int { state.withLock { $0.count } }
        /// False once another Chard worker consumes the queue.
        var isLast: Bool { state.withLock { $0.isLast } }

        func stop() { state.withLock { $0.isLast = false } }

        /// Counts returned tasks. Returns the total if it is time to log it.
        func add(_ count: Int, at now: MonotonicTime) -> Int? {
            state.withLock { state in
                state.count += count
                guard now >= state.lastLog.advanced(by: Self.logInterval) else { return nil }
                state.lastLog = now
                return state.count
            }
        }
    }

    private static let statusTimeout = Duration.seconds(3)
    private static let maxConnections = 8
    /// Fewer queues than this are not worth a connection.
    private static let sourcesPerConnection = 16

    package let resources: EngineResources
    private let flow: FlowState

    init(_ resources: EngineResources, _ flow: FlowState) {
        self.resources = resources
        self.flow = flow
    }

    /// Returns the tasks of all queues, after their consumers were cancelled. It can be repeated, and cancelled between
    /// two steps.
    package func run() async {
        for lane in pool.lanes.all {
            do {
                try await returnTasks(of: lane)
            } catch {
                if !Task.isCancelled {
                    logger.warning("\(failureText(error, in: lane)); the next Chard worker runs them")
                }
            }
        }
    }

    /// Returns the tasks of one queue after `cancel_consumer`. It does so now, and again when the queue's running tasks
    /// have ended, because those may park or delay more. A failed attempt is repeated until the queue is consumed again
    /// or paused.
    package func run(afterCancelling lane: Lane) async {
        let isWanted = { !lane.isConsumed.load(ordering: .relaxed) && !lane.isPaused.load(ordering: .relaxed) }
        let isQuiet = { pool.runners.running(lane: lane.index) == 0 && !broker.hasWorkWithoutSlot }
        // Until the cancellation has taken effect, this worker's own consumer would look like another worker's.
        await broker.waitForCancellations()
        if !isQuiet() {
            await returnTasks(of: lane, repeatingWhile: isWanted)
            guard await broker.changes.wait(until: { isQuiet() || !isWanted() }) else { return }
        }
        await returnTasks(of: lane, repeatingWhile: isWanted)
    }

    private func returnTasks(of lane: Lane, repeatingWhile isWanted: () -> Bool) async {
        var backoff = Backoff()
        var hasFailed = false
        while isWanted(), !Task.isCancelled {
            do {
                return try await returnTasks(of: lane)
            } catch {
                if !hasFailed, !Task.isCancelled {
                    logger.warning("\(failureText(error, in: lane)); retrying until it works")
                }
                hasFailed = true
                await backoff.sleep(clock)
            }
        }
    }

    private func failureText(_ error: any Error, in lane: Lane) -> String {
        "cannot return the waiting tasks to queue \(lane.queue.name): \(error)"
    }

    private func returnTasks(of lane: Lane) async throws {
        guard pool.mayMove, lane.queue.broadcast == nil, !lane.isPartition else { return }
        let progress = Progress(since: clock.now)
        defer {
            let count = progress.count
            if count > 0 { logger.notice("returned \(count.counted("waiting task")) to queue \(lane.queue.name)") }
        }
        try await restore(lane, progress)
    }

    /// Moves the messages of the holding queues, the turn queue and the delay queue back.
    private func restore(_ lane: Lane, _ progress: Progress) async throws {
        let queue = lane.queue.name
        // A broker with exact delays keeps delayed tasks itself, and has no turn queue.
        let hasExactDelays = celery.broker.capabilities.contains(.exactDelays)
        guard hasExactDelays || lane.takesTurns.load(ordering: .relaxed) else { return }
        guard let status = try await statusIfLast(queue) else { return }

        var stages: [[String]] = []
        if lane.hasLines.load(ordering: .relaxed) {
            stages = try await sourcesInOrder(of: queue)
        } else if !hasExactDelays, status.messages != 0 {
            stages = [[ParkedMessage.turns(of: queue)]]
        }
        guard stages.isEmpty || !pool.alarm.isActive else {
            throw BrokerError(kind: .blocked, attempt: "publishing", reason: "the broker has a memory or disk alarm")
        }
        // Where messages go to the front, those that are moved last start first.
        for sources in hasExactDelays ? stages.reversed() : stages {
            try await restore(sources, to: queue, progress)
        }

        guard hasExactDelays else { return }
        try await repeatWhileLast(queue, progress) {
            try await celery.publisher.perform { (queues) throws(BrokerError) in
                try (queues as? any QueueRestoring)?.restoreDelayed(of: queue) ?? 0
            }
        }
    }

    /// The queues to empty, in the order in which their tasks are to start: the turn queue, the lines' own holding
    /// queues, and the overflow queues.
    private func sourcesInOrder(of queue: String) async throws -> [[String]] {
        let turns = ParkedMessage.turns(of: queue)
        let holdingQueues = try await flow.holdingQueues.sources(of: queue).filter { $0 != turns }
        // Without the store, the tasks are still returned, only not in order.
        let overflows = holdingQueues.count > 1 ? (try? await overflowQueues(of: queue)) ?? [] : []
        return [[turns], holdingQueues.filter { !overflows.contains($0) }, holdingQueues.filter(overflows.contains)]
    }

    private func overflowQueues(of queue: String) async throws -> Set<String> {
        try await withTimeout(Self.statusTimeout, "listing the overflow queues", clock: clock) { [flow] in
            var names: Set<String> = []
            var cursor = 0
            repeat {
                let page = try await flow.lines.lines(of: queue, from: &cursor, count: HoldLimits.holdingQueues)
                for (line, number) in page where line.isOverflow {
                    names.insert(ParkedMessage.holdingQueue(number, of: queue))
                }
            } while cursor != 0
            return names
        }
    }

    /// Empties queues, several at once if there are many. A move mostly waits for the broker's disk.
    private func restore(_ sources: [String], to queue: String, _ progress: Progress) async throws {
        let connections = min(Self.maxConnections, sources.count / Self.sourcesPerConnection)
        guard connections > 1 else { return try await restore(sources, to: queue, on: nil, progress) }

        try await withThrowingTaskGroup(of: Void.self) { group in
            for first in 0..<connections {
                let share = stride(from: first, to: sources.count, by: connections).map { sources[$0] }
                group.addTask {
                    let client = flow.holdingQueues.connection()
                    defer { client.stop() }
                    try await restore(share, to: queue, on: client, progress)
                }
            }
            try await group.waitForAll()
        }
    }

    private func restore(
        _ sources: [String],
        to queue: String,
        on client: (any BrokerClient)?,
        _ progress: Progress
    ) async throws {
        for source in sources {
            try await repeatWhileLast(queue, progress) {
                try await flow.holdingQueues.restore(from: source, to: queue, on: client)
            }
        }
    }

    /// Repeats `step` until it moves nothing, or another Chard worker consumes the queue, which would only move the
    /// messages out again.
    private func repeatWhileLast(_ queue: String, _ progress: Progress, _ step: () async throws -> Int) async throws {
        while !Task.isCancelled, progress.isLast, case let moved = try await step(), moved > 0 {
            if let count = progress.add(moved, at: clock.now) {
                logger.notice("returning waiting tasks to queue \(queue): \(count) so far")
            }
            if try await statusIfLast(queue) == nil { progress.stop() }
        }
    }

    /// The status of the queue by which Chard's consumers are counted. Nil if another Chard worker consumes it.
    private func statusIfLast(_ queue: String) async throws -> QueueStatus? {
        // Only Chard's workers consume the turn queue.
        let name = celery.broker.capabilities.contains(.celeryConsumers) ? ParkedMessage.turns(of: queue) : queue
        let status = try await celery.publisher.status(of: name, timeout: Self.statusTimeout)
        guard let status else { return QueueStatus(messages: 0, consumers: 0) }
        return status.consumers > 0 ? nil : status
    }
}
