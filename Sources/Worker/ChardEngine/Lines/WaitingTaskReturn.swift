import ChardIO
import Logging
import Synchronization

/// Returns a queue's parked and delayed tasks to the queue when its last Chard worker stops. Celery's workers then find
/// them, and so does an autoscaler that reads the queue's length.
package struct WaitingTaskReturn: EngineComponent {
    private static let statusTimeout = Duration.seconds(3)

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
        var count = 0
        defer {
            if count > 0 { logger.notice("returned \(count.counted("waiting task")) to queue \(lane.queue.name)") }
        }
        try await restore(lane, count: &count)
    }

    /// Moves the messages of the holding queues, the turn queue and the delay queue back, and adds them to `count`.
    private func restore(_ lane: Lane, count: inout Int) async throws {
        let queue = lane.queue.name
        // A broker with exact delays keeps delayed tasks itself, and has no turn queue.
        let hasExactDelays = celery.broker.capabilities.contains(.exactDelays)
        guard hasExactDelays || lane.takesTurns.load(ordering: .relaxed) else { return }
        guard let status = try await statusIfLast(queue) else { return }

        var sources: [String] = []
        if lane.hasLines.load(ordering: .relaxed) {
            sources = try await flow.holdingQueues.sources(of: queue)
        } else if !hasExactDelays, status.messages != 0 {
            sources = [ParkedMessage.turns(of: queue)]
        }
        // Where messages go to the front, those that are moved last start first.
        for source in hasExactDelays ? sources : sources.reversed() {
            try await repeatWhileLast(queue, count: &count) {
                try await flow.holdingQueues.restore(from: source, to: queue)
            }
        }

        guard hasExactDelays else { return }
        try await repeatWhileLast(queue, count: &count) {
            try await celery.publisher.perform { (queues) throws(BrokerError) in
                try (queues as? any QueueRestoring)?.restoreDelayed(of: queue) ?? 0
            }
        }
    }

    /// Repeats `step` until it moves nothing, or another Chard worker consumes the queue, which would only move the
    /// messages out again.
    private func repeatWhileLast(_ queue: String, count: inout Int, _ step: () async throws -> Int) async throws {
        while !Task.isCancelled, case let moved = try await step(), moved > 0 {
            count += moved
            guard try await statusIfLast(queue) != nil else { return }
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
