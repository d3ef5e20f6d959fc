import Synchronization

/// The longest delay that a run has asked for.
private final class RequestedWait: Sendable {
    let delay = Mutex<Duration?>(nil)
}

extension TaskContext {
    /// Reports that a server has throttled the task. Throw what it returns.
    ///
    /// Unlike a plain ``Throttled``, it takes effect even if the task catches the error and then returns or fails.
    public func throttled(for delay: Duration) -> Throttled {
        let throttled = Throttled(delay)
        runValue(RequestedWait.init).delay.withLock { $0 = max($0 ?? .zero, throttled.delay) }
        return throttled
    }
}

extension TaskRun {
    /// The error that ends the run even if the task has caught it: the longest delay that it has passed to
    /// `throttled(for:)`, or else its wait for a server's turn.
    var requestedWait: (any Error)? {
        guard let attachments = state.withLock({ $0.attachments }) else { return nil }
        guard let delay = attachments.one(RequestedWait.init).delay.withLock({ $0 }) else { return retryForTurn }
        return Throttled(delay)
    }
}
