import Synchronization

/// Lets other tasks use a message's slot and its place in the prefetch, while it waits for a server for long.
final class SlotLoan: Sendable {
    private enum State {
        case kept
        case lent
        case ended
    }

    private let pool: WorkerPool
    private let lane: Lane
    private let hasSlot: Bool
    private let state = Mutex(State.kept)

    init(of delivery: Delivery, hasSlot: Bool, in pool: WorkerPool) {
        self.pool = pool
        lane = delivery.lane
        self.hasSlot = hasSlot && delivery.hasSlot
    }

    /// Lends the slot, unless that has been done, or the messages in memory are too many already.
    func begin() {
        state.withLock { state in
            guard state == .kept, pool.unmoved.hasMemory else { return }
            state = .lent
            if hasSlot { pool.runners.finished(lane: lane.index) }
            changePrefetch(by: 1)
        }
    }

    /// Takes the slot back, even if another task has it now.
    func end() {
        state.withLock { state in
            guard exchange(&state, with: .ended) == .lent else { return }
            if hasSlot { pool.runners.resumed(lane: lane.index) }
            changePrefetch(by: -1)
        }
    }

    private func changePrefetch(by change: Int) {
        if lane.mayReplaceConsumer {
            pool.changeUnmovedCount(by: change, in: lane)
        } else if hasSlot {
            pool.changeKeptCount(by: change, in: lane)
        }
    }
}
