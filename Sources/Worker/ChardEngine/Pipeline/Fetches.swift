import Synchronization

/// The requests for single messages that wait for the broker's reply. Each is answered once.
package final class Fetches: Sendable {
    package enum Reply: Sendable {
        case message(PriorityDispatch.Entry)
        case nothing
        case unavailable
    }

    private typealias Waiter = (lane: Int, continuation: CheckedContinuation<Reply, Never>)

    private let state = Mutex<(waiters: [UInt32: Waiter], lastID: UInt32)>(([:], 0))
    private let count = Atomic(0)

    package var isEmpty: Bool { count.load(ordering: .relaxed) == 0 }

    func add(lane: Int, _ continuation: CheckedContinuation<Reply, Never>) -> UInt32 {
        state.withLock { state in
            state.lastID &+= 1
            state.waiters[state.lastID] = (lane, continuation)
            count.store(state.waiters.count, ordering: .relaxed)
            return state.lastID
        }
    }

    /// False if nobody waits for it.
    @discardableResult
    package func answer(_ id: UInt32, _ reply: Reply) -> Bool {
        let waiter = state.withLock { state in
            defer { count.store(state.waiters.count, ordering: .relaxed) }
            return state.waiters.removeValue(forKey: id)
        }
        waiter?.continuation.resume(returning: reply)
        return waiter != nil
    }

    /// No reply will come for one lane, or for any.
    package func abandon(lane: Int?) {
        let ids = state.withLock { $0.waiters.filter { $0.value.lane == lane ?? $0.value.lane }.keys.sorted() }
        for id in ids { answer(id, .unavailable) }
    }
}
