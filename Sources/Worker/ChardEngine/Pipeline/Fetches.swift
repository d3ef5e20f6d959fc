import Synchronization

/// The requests for single messages that wait for the broker's reply. Each is resumed exactly once.
package final class Fetches: Sendable {
    package enum Reply: Sendable {
        case message(PriorityDispatch.Entry)
        /// The queue is empty.
        case nothing
        /// The request has failed, or its channel has closed.
        case unavailable
    }

    private struct Waiter {
        let queueIndex: Int
        let continuation: CheckedContinuation<Reply, Never>
    }

    private struct State {
        var waiters: [UInt32: Waiter] = [:]
        var lastID: UInt32 = 0
    }

    private let state = Mutex(State())
    /// The number of waiters, which can be read without the lock.
    private let count = Atomic(0)

    package var isEmpty: Bool { count.load(ordering: .relaxed) == 0 }

    /// Registers a request, and returns its ID.
    func add(lane queueIndex: Int, _ continuation: CheckedContinuation<Reply, Never>) -> UInt32 {
        state.withLock { state in
            state.lastID &+= 1
            state.waiters[state.lastID] = Waiter(queueIndex: queueIndex, continuation: continuation)
            count.store(state.waiters.count, ordering: .relaxed)
            return state.lastID
        }
    }

    /// Resumes a request with its reply. Returns false if the request is no longer waiting.
    @discardableResult
    package func answer(_ id: UInt32, _ reply: Reply) -> Bool {
        let waiter = state.withLock { state in
            defer { count.store(state.waiters.count, ordering: .relaxed) }
            return state.waiters.removeValue(forKey: id)
        }
        waiter?.continuation.resume(returning: reply)
        return waiter != nil
    }

    /// Fails the requests on the channel of one queue, or all requests if `lane` is nil.
    package func abandon(lane queueIndex: Int?) {
        let ids = state.withLock { state in
            state.waiters.filter { queueIndex == nil || $0.value.queueIndex == queueIndex }.keys.sorted()
        }
        for id in ids { answer(id, .unavailable) }
    }
}
