import ChardIO
import Logging
import Synchronization

/// The current failures of a process, for its health check and its log. Each is logged when it starts, periodically, and when it
/// ends.
///
/// Callers report every failed attempt. A failure that is no longer reported counts as resolved.
package final class FailureTracker: Sendable {
    private struct Failure {
        var text: String
        var needsOperator: Bool
        var isBypassed: Bool
        var began: MonotonicTime
        var last: MonotonicTime
        var nextLine: MonotonicTime
        var pause = Duration.seconds(60)
    }

    /// Longer than the longest pause between two attempts.
    private static let expiry: Int64 = 15_000_000_000
    /// Most transient errors end within this time.
    private static let gracePeriod: Int64 = 10_000_000_000
    private static let maxCount = 20

    private let logger: Logger
    private let state = Mutex<[String: Failure]>([:])

    package init(logger: Logger) { self.logger = logger }

    /// Records a failed attempt that will be retried.
    ///
    /// - Parameters:
    ///   - what: The operation, for the log.
    ///   - error: Its description identifies the failure.
    ///   - isBypassed: Whether a fallback does the work meanwhile.
    package func note(
        _ what: @autoclosure () -> String,
        _ error: any Error,
        isBypassed: Bool = false,
        at now: MonotonicTime = .now
    ) {
        let text = "\(error)"
        let line = state.withLock { failures -> String? in
            if var failure = failures[text] {
                failure.last = now
                defer { failures[text] = failure }
                guard now >= failure.nextLine else { return nil }
                failure.nextLine = now.advanced(by: failure.pause)
                failure.pause = min(failure.pause * 2, .seconds(600))
                return
                    """
                    \(what()): \(failure.text); still failing after \
                    \(now.nanoseconds(since: failure.began) / 1_000_000_000) s
                    """
            }
            // Errors that name a message would grow the table without bound.
            guard failures.count < Self.maxCount else { return nil }
            var remedy = ""
            let kind = ErrorKind(error)
            if case .operatorAction(let how) = kind, !how.isEmpty { remedy = "; \(how)" }
            failures[text] = Failure(
                text: text + remedy,
                needsOperator: kind.needsOperator,
                isBypassed: isBypassed,
                began: now,
                last: now,
                nextLine: now.advanced(by: .seconds(60))
            )
            return "\(what()): \(text)\(remedy)" + (isBypassed ? "" : "; trying again until it works")
        }
        if let line { logger.error("\(line)") }
    }

    /// Logs the failures that have ended. Call it every few seconds.
    package func review() {
        let now = MonotonicTime.now
        let over = state.withLock { failures in
            let over = failures.filter { now.nanoseconds(since: $0.value.last) > Self.expiry }
            for text in over.keys { failures[text] = nil }
            return over
        }
        for failure in over.values {
            let seconds = failure.last.nanoseconds(since: failure.began) / 1_000_000_000
            logger.notice("recovered after \(seconds) s: \(failure.text)")
        }
    }

    /// An error that needs an operator counts at once, and others only if they persist.
    package var verdict: ProcessHealth.Verdict { verdict(at: .now) }

    package func verdict(at now: MonotonicTime) -> ProcessHealth.Verdict {
        let present = state.withLock { failures in
            failures.values.filter { now.nanoseconds(since: $0.last) <= Self.expiry }
        }
        let lasting = present.filter { failure in
            // A brief failure is remembered for longer than the grace period, although it has ended.
            let isBrief = failure.last.nanoseconds(since: failure.began) < Self.gracePeriod / 2
            return failure.needsOperator || !isBrief && now.nanoseconds(since: failure.began) > Self.gracePeriod
        }
        let first = lasting.min {
            ($0.isBypassed ? 1 : 0, $0.began.nanoseconds) < ($1.isBypassed ? 1 : 0, $1.began.nanoseconds)
        }
        guard let first else { return .fine }
        return first.isBypassed ? .impaired(first.text) : .failing(first.text)
    }
}
