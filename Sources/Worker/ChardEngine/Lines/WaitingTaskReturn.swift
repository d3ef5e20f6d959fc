import Logging
import Synchronization

/// The last Chard worker of a queue returns its parked and delayed tasks there when it stops. Celery's workers then
/// find them, and so does an autoscaler that reads the queue's length.
package struct WaitingTaskReturn: EngineComponent {
    package let resources: EngineResources
    private let flow: FlowState

    init(_ resources: EngineResources, _ flow: FlowState) { (self.resources, self.flow) = (resources, flow) }

    /// Call it after the consumers were cancelled. It can be repeated, and cancelled between two steps.
    package func run(in lanes: [Lane]? = nil) async {
        for lane in lanes ?? pool.lanes.all where lane.queue.broadcast == nil && !lane.isPartition {
            var count = 0
            do {
                try await restore(lane, &count)
            } catch  where !Task.isCancelled {
                logger.warning(
                    "cannot return the waiting tasks to queue \(lane.queue.name): \(error); the next Chard worker runs them"
                )
            } catch {}
            if count > 0 { logger.notice("returned \(count.counted("waiting task")) to queue \(lane.queue.name)") }
        }
    }

    private func restore(_ lane: Lane, _ count: inout Int) async throws {
        let (queue, hasDelays) = (lane.queue.name, celery.broker.capabilities.contains(.exactDelays))
        guard hasDelays || lane.takesTurns.load(ordering: .relaxed), let status = try await statusIfLast(queue) else {
            return
        }
        var sources = hasDelays || status.messages == 0 ? [] : [ParkedMessage.turns(of: queue)]
        if lane.hasLines.load(ordering: .relaxed) { sources = try await flow.holdingQueues.sources(of: queue) }
        // Where messages go to the front, those that are moved last start first.
        for source in hasDelays ? sources : sources.reversed() {
            try await repeatWhileLast(queue, &count) { try await flow.holdingQueues.restore(from: source, to: queue) }
        }
        guard hasDelays else { return }
        try await repeatWhileLast(queue, &count) {
            try await celery.publisher.perform { (queues) throws(BrokerError) in
                try (queues as? any QueueRestoring)?.restoreDelayed(of: queue) ?? 0
            }
        }
    }

    /// A new worker would only move them out again.
    private func repeatWhileLast(_ queue: String, _ count: inout Int, _ step: () async throws -> Int) async throws {
        while !Task.isCancelled, case let moved = try await step(), moved > 0 {
            count += moved
            guard try await statusIfLast(queue) != nil else { return }
        }
    }

    /// Nil if another Chard worker consumes the queue.
    private func statusIfLast(_ queue: String) async throws -> QueueStatus? {
        // Only Chard's workers consume the turn queue.
        let name = celery.broker.capabilities.contains(.celeryConsumers) ? ParkedMessage.turns(of: queue) : queue
        let status = try await celery.publisher.status(of: name, timeout: .seconds(3))
        return status?.consumers ?? 0 > 0 ? nil : status ?? QueueStatus(messages: 0, consumers: 0)
    }
}
