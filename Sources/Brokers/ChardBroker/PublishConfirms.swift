import Synchronization

/// Collects the broker's confirms for a batch of messages, so that one caller can await them.
package final class PublishConfirms: Sendable {
    package typealias Failures = [(index: Int, error: BrokerError)]

    private struct State {
        var outstanding: Int
        var failures: Failures = []
        var waiter: CheckedContinuation<Failures, Never>?
    }

    private let state: Mutex<State>

    package init(count: Int) { state = Mutex(State(outstanding: count)) }

    /// Records the outcome of the message at `index`. `error` is nil if the broker has accepted the message.
    package func note(_ error: BrokerError?, of index: Int) {
        let completion = state.withLock { state -> (CheckedContinuation<Failures, Never>, Failures)? in
            state.outstanding -= 1
            if let error { state.failures.append((index, error)) }
            guard state.outstanding == 0, let waiter = state.waiter else { return nil }
            state.waiter = nil
            return (waiter, state.failures)
        }
        if let (waiter, failures) = completion { waiter.resume(returning: failures) }
    }

    /// Waits until every message has an outcome, and returns the failures in the order in which they occurred.
    ///
    /// Only one task may wait at a time.
    package var failures: Failures {
        get async {
            await withCheckedContinuation { continuation in
                let failures = state.withLock { state -> Failures? in
                    guard state.outstanding > 0 else { return state.failures }
                    state.waiter = continuation
                    return nil
                }
                if let failures { continuation.resume(returning: failures) }
            }
        }
    }
}
