import Synchronization

/// Messages that are on their way to the broker.
package final class PublishConfirms: Sendable {
    package typealias Failures = [(index: Int, error: BrokerError)]

    private struct State {
        var missing: Int
        var failures: Failures = []
        var waiting: CheckedContinuation<Failures, Never>?
    }

    private let state: Mutex<State>

    package init(count: Int) { state = Mutex(State(missing: count)) }

    package func note(_ error: BrokerError?, of index: Int) {
        let ended = state.withLock { state -> (CheckedContinuation<Failures, Never>, Failures)? in
            state.missing -= 1
            if let error { state.failures.append((index, error)) }
            guard state.missing == 0, let waiting = state.waiting else { return nil }
            state.waiting = nil
            return (waiting, state.failures)
        }
        if let (waiting, failures) = ended { waiting.resume(returning: failures) }
    }

    /// Those that were not taken and why, the first to fail first, once each has ended; for one who waits.
    package var failures: Failures {
        get async {
            await withCheckedContinuation { continuation in
                let failures = state.withLock { state -> Failures? in
                    guard state.missing > 0 else { return state.failures }
                    state.waiting = continuation
                    return nil
                }
                if let failures { continuation.resume(returning: failures) }
            }
        }
    }
}
