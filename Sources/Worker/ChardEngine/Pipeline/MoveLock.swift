import DequeModule
import Synchronization

/// Lets one move at a time be between the publish of its copy and its acknowledgement, in the order of the calls.
final class MoveLock: Sendable {
    private struct State {
        var isLocked = false
        var waiters: Deque<CheckedContinuation<Void, Never>> = []
    }

    private let state = Mutex(State())

    func lock() async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let mustWait = state.withLock { state in
                if state.isLocked { state.waiters.append(continuation) }
                return exchange(&state.isLocked, with: true)
            }
            if !mustWait { continuation.resume() }
        }
    }

    func unlock() {
        let next = state.withLock { state in
            state.isLocked = !state.waiters.isEmpty
            return state.waiters.popFirst()
        }
        next?.resume()
    }
}
