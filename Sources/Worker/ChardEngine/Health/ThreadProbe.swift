import ChardIO
import Synchronization

/// Asks a thread for a sign of life, and remembers since when it has given none.
final class ThreadProbe: Sendable {
    /// When the question was put that nobody has answered yet.
    private let asked = Mutex<MonotonicTime?>(nil)

    /// How long the thread has not answered; nil when it does.
    ///
    /// - Parameters:
    ///   - patience: How long to wait for the answer.
    ///   - ask: Has the thread call what it is given.
    func silence(patience: Duration, _ ask: (@escaping @Sendable () -> Void) -> Void) async -> Duration? {
        let isNew = asked.withLock { asked in
            defer { if asked == nil { asked = .now } }
            return asked == nil
        }
        if isNew { ask { self.asked.withLock { $0 = nil } } }
        let end = MonotonicTime.now.advanced(by: patience)
        while let since = asked.withLock({ $0 }) {
            let now = MonotonicTime.now
            if now >= end { return .nanoseconds(now.nanoseconds(since: since)) }
            // A sign of life takes microseconds, unless the thread is busy.
            try? await Task.sleep(for: .milliseconds(2))
            if Task.isCancelled { return nil }
        }
        return nil
    }
}
