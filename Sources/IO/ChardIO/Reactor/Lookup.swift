import Foundation
import Synchronization

/// Finds something out by calls that block, on a thread of its own, so that the reactor is not held up.
package final class Lookup<Found: Sendable>: Sendable {
    private enum State {
        case idle
        case running
        case done(Result<Found, LookupFailure>)
    }

    private let state = Mutex(State.idle)
    private let waker: Waker

    /// - Parameter waker: Woken when there is a result.
    package init(waker: Waker) { self.waker = waker }

    /// Begins, unless an earlier look-up still runs (a dead name server can hold one for half a minute).
    package func start(_ find: @escaping @Sendable () throws(LookupFailure) -> Found) {
        let isRunning = state.withLock { state in
            if case .running = state { return true }
            state = .running
            return false
        }
        guard !isRunning else { return }
        let thread = Thread { [self] in
            let result = Result { () throws(LookupFailure) in try find() }
            state.withLock { $0 = .done(result) }
            waker.wake()
        }
        thread.name = "chard-lookup"
        thread.start()
    }

    /// The result, once; `nil` while there is none.
    package func take() -> Result<Found, LookupFailure>? {
        state.withLock { state in
            guard case .done(let result) = state else { return nil }
            state = .idle
            return result
        }
    }
}

/// Why nothing was found.
package struct LookupFailure: Error {
    package let reason: String

    package init(reason: String) { self.reason = reason }
}
