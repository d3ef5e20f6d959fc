import CeleryProtocol
import ChardAMQP
import Logging
import Synchronization

/// Hands slots that all workers share on to whoever waits for them.
final class FlowSlots: WorkerPart {
    let site: WorkerSite
    private let gate: FlowGate
    private let broker: BrokerSide

    init(_ site: WorkerSite, _ gate: FlowGate, _ broker: BrokerSide) {
        self.site = site
        self.gate = gate
        self.broker = broker
    }

    /// The run has ended, or does not begin: the next may.
    func leave(_ slot: FlowHold.Slot, _ lane: Lane) {
        guard let store = gate.store else { return }
        // A worker ends when that is done.
        broker.movingCount.add(1, ordering: .relaxed)
        Task {
            defer { broker.movingCount.subtract(1, ordering: .releasing) }
            await callNext(slot, lane, store)
        }
    }

    /// Gives a slot to whoever has waited longest for it.
    ///
    /// What fails here is made good by the next look at the lines, after a second or when the slot has expired.
    ///
    /// - Returns: Whether somebody had waited for it.
    @discardableResult
    func callNext(_ slot: FlowHold.Slot, _ lane: Lane, _ store: FlowStore) async -> Bool {
        let (next, queue) = (TaskID.make(), lane.queue)
        // It may have been changed since the slot was taken.
        var limit = slot.limit
        if case .limit(let task, _) = slot.line,
            let rule = gate.book.rules(of: task, lane.tasks[task]?.rules.flow).concurrency
        {
            limit = rule.limit
        }
        do {
            let room = try await store.free(slot.token, slot.line, of: queue.name, limit: limit, next: next)
            guard let room else { return false }
            if try await call(slot.line, from: room, of: queue, token: next) { return true }
            // Who comes in before the room is closed must not be forgotten there; who comes later sees to it himself.
            guard try await store.left(room, slot.line, of: queue.name, token: next),
                try await call(slot.line, from: room, of: queue, token: next)
            else { return false }
            try await store.parked(in: room, slot.line, of: queue.name)
            return true
        } catch {
            logger.debug("giving the next of \(slot.line.text) its turn: \(error)")
            // Should the message be on its way after all, it asks for a slot of its own.
            try? await store.drop(next, slot.line)
            return false
        }
    }

    private func call(
        _ line: FlowLine,
        from room: Int,
        of queue: QueueSettings,
        token: String
    ) async throws(AMQPError) -> Bool {
        do throws(AMQPError) {
            return try await gate.rooms.call(line, from: room, of: queue, token: token)
        } catch  where error.code == .channelClosed(404) {
            return false
        }
    }
}
