import Logging

/// Returns a partition's parked messages to its queue when their pause ends, because they may start only from there.
struct PartitionLines: EngineComponent {
    /// How long the lock of a worker that has stopped lasts, before another worker takes over.
    private static let lockTime = Duration.seconds(30)

    let resources: EngineResources
    private let flow: FlowState

    init(_ resources: EngineResources, _ flow: FlowState) {
        self.resources = resources
        self.flow = flow
    }

    /// Starts returning a line's messages in the background, unless the line is still paused or is being returned.
    func returnIfOpen(_ line: FlowLine, _ holdingQueue: Int, _ lane: Lane) {
        if case .pause(let id) = line, flow.overrides.holds(pause: id, at: clock.wallTime) { return }
        guard let store = flow.store, flow.beginDraining(line) else { return }
        clock.spawn {
            defer { flow.endDraining(line) }
            do {
                try await drain(line, holdingQueue, of: lane.queue.name, store)
            } catch {
                troubles.note("returning parked tasks to queue \(lane.queue.name)", error, isBypassed: true)
            }
        }
    }

    /// Moves the messages until the holding queue is empty and closed. A lock lets only one worker do that, to keep
    /// their order.
    private func drain(_ line: FlowLine, _ holdingQueue: Int, of queue: String, _ store: any HoldStore) async throws {
        let lock = "back\t\(queue)\t\(line.text)"
        var count = 0
        var wasEmpty = false
        while try await store.lock(lock, for: nodename, Self.lockTime) {
            let moved = try await flow.holdingQueues.empty(holdingQueue, of: queue)
            count += moved
            guard moved == 0 else {
                if wasEmpty { try await store.parked(in: holdingQueue, line, of: queue, isHeld: false) }
                wasEmpty = false
                continue
            }
            // A message may have arrived before the holding queue was closed. An open one is checked again soon.
            guard !wasEmpty, try await store.left(holdingQueue, line, of: queue) else { break }
            wasEmpty = true
        }
        try await store.unlock(lock, of: nodename)
        // The log has no count, because a worker that still sees the pause parks a task again, which then moves twice.
        if count > 0 { logger.notice("returned the parked tasks to queue \(queue)") }
    }
}
