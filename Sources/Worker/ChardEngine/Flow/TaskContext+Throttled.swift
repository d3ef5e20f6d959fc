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
    /// The longest delay that the task has passed to `throttled(for:)`. Nil if it has not called that.
    var requestedThrottle: Throttled? {
        guard let attachments = state.withLock({ $0.attachments }) else { return nil }
        return attachments.one(RequestedWait.init).delay.withLock { $0 }.map(Throttled.init)
    }
}
