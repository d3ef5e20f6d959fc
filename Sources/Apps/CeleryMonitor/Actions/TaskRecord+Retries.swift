import CeleryProtocol
import ChardMonitorModel

/// What a task's moments mean for a retry.
extension TaskRecord {
    /// The seconds by which another worker's clock may be behind.
    private static let maxClockSkew = 5.0
    /// A failure within this many seconds of a requeue may belong to the run that was requeued.
    private static let maxFailureDelay = 60.0
    /// A timeout that is reported within this many seconds of a start cannot be from that run.
    private static let minRunUntilTimeout = 1.0

    /// The name under which workers run the task. Nil if only `name` is known, which may be a `shadow`.
    func realName(_ moments: [TaskMoment], stored: ResultMeta?) -> String? {
        if let name = stored?.extended?.name { return name }
        guard let reported = moments.last(where: { $0.type == TaskMoment.realName })?.text else { return nil }
        return reported.isEmpty ? nil : reported
    }

    /// Whether a worker has returned the task's message to the broker, and no worker has run or discarded it since.
    ///
    /// A failure alone does not disprove it: at a hard time limit, Celery reports both, in either order.
    func isRequeued(_ moments: [TaskMoment]) -> Bool {
        guard state != "SUCCESS", state != "REVOKED" else { return false }
        guard let requeue = moments.last(where: \.isRequeue) else { return false }
        let isDiscardedSince = max(rejected ?? 0, revoked ?? 0) > requeue.time
        if isDiscardedSince { return false }

        if let start = moments.last(where: { $0.type == "task-started" }), Self.mayFollow(start, requeue: requeue) {
            return isTimeoutReportedLate(after: start, requeue: requeue)
        }

        guard let failed, failed > requeue.time, !failedWithTimeout else { return true }
        // A much later failure is from a run whose start was missed.
        return !failedWithoutRunning && failed - requeue.time < Self.maxFailureDelay
    }

    private static func mayFollow(_ start: TaskMoment, requeue: TaskMoment) -> Bool {
        let clockSkew = start.worker == requeue.worker ? 0 : maxClockSkew
        return start.time > requeue.time - clockSkew
    }

    /// Whether the task's failure is the timeout of the requeued run, which can be reported after the next has started.
    private func isTimeoutReportedLate(after start: TaskMoment, requeue: TaskMoment) -> Bool {
        guard failedWithTimeout else { return false }
        let failedAtStart = (0..<Self.minRunUntilTimeout).contains((failed ?? 0) - start.time)
        return failedAtStart && start.time - requeue.time < Self.maxFailureDelay
    }

    /// Whether the exception is a hard time limit. Celery may report its wrapper instead.
    private var failedWithTimeout: Bool {
        guard let exception else { return false }
        return exception.hasPrefix("TimeLimitExceeded") || exception.hasPrefix("ExceptionWithTraceback")
    }

    /// Whether a worker has dropped the message, because the task is unknown or has reached `max_deliveries`.
    private var failedWithoutRunning: Bool {
        guard let exception else { return false }
        return exception.hasPrefix("NotRegistered") || exception.contains("times and never finished")
    }

    /// Whether only the result backend says that the task is revoked. Workers store that before they have seen the
    /// message.
    func isRevokedOnlyInBackend(_ moments: [TaskMoment]) -> Bool {
        let revocations = moments.filter { $0.type == "task-revoked" }
        let stored = revocations.filter { $0.text == TaskMoment.fromBackend }.map(\.time)
        return state == "REVOKED" && revocations.allSatisfy { stored.contains($0.time) }
    }

    /// Whether the task was revoked while it ran, which does not stop it.
    func mayOutliveRevocation(_ moments: [TaskMoment]) -> Bool {
        guard state == "REVOKED", let started, started > (retried ?? 0) else { return false }
        return !moments.contains(where: \.isTermination)
    }
}

extension TaskMoment {
    /// Whether a worker has returned the message to the broker. A rejection has a text only if it does so.
    fileprivate var isRequeue: Bool { type == "task-cancelled" || (type == "task-rejected" && text != nil) }

    /// Whether a revocation has killed the running task.
    fileprivate var isTermination: Bool {
        guard type == "task-revoked", let text else { return false }
        return text.hasPrefix("terminated")
    }
}
