import ChardMonitorModel

/// Whether and how a task can be retried.
enum RetryPlan: Sendable {
    /// The task can be sent as a new task.
    ///
    /// The operator must confirm `warning`, which says that the task may have run. No worker may hold the tasks in
    /// `unseen`, whose messages have left their queue without an event.
    case copy(TaskRepetition, warning: Warning?, unseen: [String])
    /// The task is a step, which its durable process can retry.
    case step(process: String, step: String)
    /// The task cannot be retried, for the given reason.
    case refused(String)

    // MARK: Reasons

    static let unfinished = "It has not finished, so a retry could run it twice."
    static let underWay = "A retry of it is already under way."
    static let repeated = "Already retried. Select a task to retry it again."
    static let unreported = "The monitor can only retry tasks for which it has received events."
    static let succeededSince = "It has succeeded since it failed."
    static let redone = "Its retry has succeeded."
    static let notReportedYet =
        "Its message is not available yet. If its worker has died, another Chard worker of its queue reports it as "
        + "failed soon after worker.lease_duration. Retry it then."
    static let requeued = "Its message was requeued, so it runs again without a retry."
    static let sentAgain = "It may have sent its next attempt or a replacement, which runs without a retry."
    static let revoked = "It was revoked, but its message may still be in the broker. \(forgotten)"
    static let revokedRetry = "An earlier retry was revoked, but its message may still be in the broker. \(forgotten)"
    private static let forgotten =
        "Revocations expire, so a retry could run it twice. Retry it when a worker has discarded the message, or when "
        + "it is due and its queue is empty. \(blindSpot)"
    private static let blindSpot = "On RabbitMQ, the monitor needs management.url to see every queue."
    static let unconfirmed =
        "An earlier retry was not confirmed, and may be in the broker. Try again when its queue has been empty for some "
        + "seconds. \(blindSpot)"

    /// The refusal for a task whose lost worker has not acknowledged its message.
    ///
    /// - Parameter timeout: The seconds of `visibility_timeout`, if the message returns only after that.
    static func redelivery(of task: TaskRecord, timeout: Double?, now: Double) -> String {
        let cause =
            task.state == "STARTED"
            ? "It uses acks_late, so the broker delivers it again unless it has finished."
            : "No start was reported. Unless it has run, the broker delivers it again."
        var time = "as soon as its worker's lost connection is detected"
        if let timeout {
            let due = (task.received ?? task.timestamp) + timeout
            time =
                "after visibility_timeout (\(Format.duration(timeout)) in the monitor's settings), which "
                + (due > now + 1 ? "ends \(Format.ago(now - due))" : "has ended") + ", while a worker is running"
        }
        return "\(cause) That happens \(time). Wait for it: a new task could run the work twice, even if you revoke "
            + "this one."
    }
}

extension RetryPlan {
    /// A risk of retrying a task, which the operator must confirm.
    enum Warning: Sendable, Equatable {
        /// The task was revoked while it was running, so it may have finished.
        case revokedWhileRunning
        /// An earlier retry is neither in its queue nor reported by a worker.
        case retryVanished
        /// The task's worker is gone, and has reported no outcome.
        case outcomeUnknown(hasRetryVanished: Bool)
        /// The task's worker is known to have died while the task was running.
        case workerDied(hasRetryVanished: Bool)

        /// Whether the task itself may have finished, or may still be running.
        var isOutcomeInDoubt: Bool { self != .retryVanished }

        /// The warning that the operator sees.
        var text: String {
            switch self {
            case .revokedWhileRunning:
                "It was revoked after it had started, which does not stop it. It may have finished."
            case .retryVanished:
                Self.vanishedText
            case .outcomeUnknown(let hasRetryVanished):
                hasRetryVanished ? "\(Self.unknownText) \(Self.vanishedText)" : Self.unknownText
            case .workerDied(let hasRetryVanished):
                hasRetryVanished ? "\(Self.diedText) \(Self.vanishedText)" : Self.diedText
            }
        }

        private static let vanishedText =
            "An earlier retry is not in its queue, and no worker has reported it. It never arrived, was purged, or has "
            + "run while the monitor received no events."
        private static let diedText =
            "It may have done part of its work. If its worker was cut off from the broker before it ended, it may have "
            + "finished."
        private static let unknownText =
            "No worker has reported its outcome. It may have run, or have been replaced by a task that is still queued. "
            + "With acks_late, the broker delivers it again."
    }
}
