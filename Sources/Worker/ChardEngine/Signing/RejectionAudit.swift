import ChardIO
import ChardServices
import Logging
import Synchronization

/// Records rejected messages and commands in the audit log. Anyone who can publish can cause them, so their rate is
/// limited.
package final class RejectionAudit: Sendable {
    private struct State {
        var minuteEnd = MonotonicTime(nanoseconds: 0)
        /// How many rejections were recorded in the current minute.
        var recorded = 0
        /// How many rejections were not recorded since the last one that was.
        var skipped = 0
    }

    private static let maxPerMinute = 60

    private let celery: Celery
    private let nodename: String
    private let state = Mutex(State())

    init(_ celery: Celery, nodename: String) {
        self.celery = celery
        self.nodename = nodename
    }

    /// Records a rejection in the background, unless the limit for this minute is reached.
    package func record(subject: String, reason: String) {
        let skipped = state.withLock { state -> Int? in
            if MonotonicTime.now >= state.minuteEnd {
                state.minuteEnd = MonotonicTime.now.advanced(by: .seconds(60))
                state.recorded = 0
            }
            guard state.recorded < Self.maxPerMinute else {
                state.skipped += 1
                return nil
            }
            state.recorded += 1
            return exchange(&state.skipped, with: 0)
        }
        guard let skipped else { return }

        let record = AuditRecord(
            who: nodename,
            action: AuditRecord.rejectionAction,
            subject: subject,
            details: skipped == 0 ? "" : "\(skipped) earlier rejections are only in the worker's log",
            outcome: reason,
            isError: true
        )
        Task { [celery] in
            do {
                try await celery.audit(record, in: .denials)
            } catch {
                celery.logger.warning("cannot write a rejected message to the audit log: \(error)")
            }
        }
    }
}
