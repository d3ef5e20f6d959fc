import ChardIO
import Logging
import Synchronization

/// Tracks the current failures of a process, for its health check and its log.
///
/// Each failure is logged when it starts, periodically while it lasts, and when it ends.
/// Callers report every failed attempt. A failure that is no longer reported counts as resolved.
package final class FailureTracker: Sendable {
    private struct Failure {
        /// The error's description, followed by the remedy if there is one.
        var text: String
        var needsOperator: Bool
        /// Whether a fallback does the work meanwhile.
        var isBypassed: Bool
        var isWarning: Bool
        var firstReport: MonotonicTime
        var lastReport: MonotonicTime
        /// When the failure is logged again.
        var nextLogTime: MonotonicTime
        /// The time from that log line to the following one. It doubles with each line.
        var logInterval = FailureTracker.firstLogInterval

        /// Records another report. Returns whether to log it, and then schedules the next log line.
        mutating func noteReport(at now: MonotonicTime) -> Bool {
            lastReport = now
            guard now >= nextLogTime else { return false }
            nextLogTime = now.advanced(by: logInterval)
            logInterval = min(logInterval * 2, FailureTracker.maxLogInterval)
            return true
        }

        /// Whether the failure affects the health check.
        func isLasting(at now: MonotonicTime) -> Bool {
            if needsOperator { return true }
            // A brief failure is remembered for longer than the grace period, although it has ended.
            let isBrief = lastReport.nanoseconds(since: firstReport) < FailureTracker.gracePeriod / 2
            return !isBrief && now.nanoseconds(since: firstReport) > FailureTracker.gracePeriod
        }
    }

    private static let nanosecondsPerSecond: Int64 = 1_000_000_000
    /// The nanoseconds without a report after which a failure has ended. This exceeds the longest pause between
    /// attempts.
    private static let expiry = 15 * nanosecondsPerSecond
    /// The nanoseconds for which a failure does not affect the health check. Most transient errors end within this
    /// time.
    private static let gracePeriod = 10 * nanosecondsPerSecond
    private static let firstLogInterval = Duration.seconds(60)
    private static let maxLogInterval = Duration.seconds(600)
    private static let maxCount = 20

    private let logger: Logger
    /// The failures, by the description of their error.
    private let state = Mutex<[String: Failure]>([:])

    package init(logger: Logger) { self.logger = logger }

    /// Records a failed attempt that will be retried.
    ///
    /// - Parameters:
    ///   - operation: The operation that has failed, for the log.
    ///   - error: The error, whose description identifies the failure.
    ///   - isBypassed: Whether a fallback does the work meanwhile.
    ///   - isWarning: Whether it fails no probe, because neither a restart nor a rollback would help.
    package func note(
        _ operation: @autoclosure () -> String,
        _ error: any Error,
        isBypassed: Bool = false,
        isWarning: Bool = false,
        at now: MonotonicTime = .now
    ) {
        let text = "\(error)"
        let line = state.withLock { failures -> String? in
            if var failure = failures[text] {
                let isLogDue = failure.noteReport(at: now)
                failures[text] = failure
                guard isLogDue else { return nil }
                let seconds = now.nanoseconds(since: failure.firstReport) / Self.nanosecondsPerSecond
                return "\(operation()): \(failure.text); still failing after \(seconds) s"
            }

            // Errors that name a message would grow the table without bound.
            guard failures.count < Self.maxCount else { return nil }
            var remedy = ""
            let kind = ErrorKind(error)
            if case .operatorAction(let advice) = kind, !advice.isEmpty { remedy = "; \(advice)" }
            failures[text] = Failure(
                text: text + remedy,
                needsOperator: kind.needsOperator,
                isBypassed: isBypassed,
                isWarning: isWarning,
                firstReport: now,
                lastReport: now,
                nextLogTime: now.advanced(by: Self.firstLogInterval)
            )
            return "\(operation()): \(text)\(remedy)" + (isBypassed ? "" : "; trying again until it works")
        }
        if let line { logger.error("\(line)") }
    }

    /// Logs a failure that is not retried. It concerns one message, so it does not affect the health check.
    package func noteFinal(_ operation: String, _ error: any Error) {
        logger.error("\(operation): \(error); skipping this step, because another attempt would fail too")
    }

    /// Logs the failures that have ended. Call it every few seconds.
    package func review() {
        let now = MonotonicTime.now
        let ended = state.withLock { failures in
            let ended = failures.filter { now.nanoseconds(since: $0.value.lastReport) > Self.expiry }
            for text in ended.keys { failures[text] = nil }
            return ended
        }
        for failure in ended.values {
            let seconds = failure.lastReport.nanoseconds(since: failure.firstReport) / Self.nanosecondsPerSecond
            logger.notice("recovered after \(seconds) s: \(failure.text)")
        }
    }

    /// The health of the process. An error that needs an operator counts at once, and others only if they persist.
    package var verdict: ProcessHealth.Verdict { verdict(at: .now) }

    package func verdict(at now: MonotonicTime) -> ProcessHealth.Verdict {
        // A failure without a fallback is reported first. Among equals, the oldest one is.
        let worst = lasting(at: now).filter { !$0.isWarning }.min { left, right in
            left.isBypassed == right.isBypassed ? left.firstReport < right.firstReport : right.isBypassed
        }
        guard let worst else { return .fine }
        return worst.isBypassed ? .impaired(worst.text) : .failing(worst.text)
    }

    /// The lasting failures that fail no probe. Nil if there are none.
    package func warning(at now: MonotonicTime = .now) -> String? {
        let texts = lasting(at: now).filter(\.isWarning).map(\.text).sorted()
        return texts.isEmpty ? nil : texts.joined(separator: "; ")
    }

    private func lasting(at now: MonotonicTime) -> [Failure] {
        state.withLock { failures in
            failures.values.filter { now.nanoseconds(since: $0.lastReport) <= Self.expiry && $0.isLasting(at: now) }
        }
    }
}
