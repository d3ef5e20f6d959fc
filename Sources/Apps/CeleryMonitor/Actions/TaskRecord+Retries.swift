import CeleryProtocol
import ChardMonitorModel

/// What a task's moments mean for a retry.
extension TaskRecord {
    /// The name under which workers run the task. Nil if only `name` is known, which may be a `shadow`.
    func realName(_ moments: [TaskMoment], stored: ResultMeta?) -> String? {
        let reported = moments.last { $0.type == TaskMoment.realName }?.text
        return stored?.extended?.name ?? (reported?.isEmpty == false ? reported : nil)
    }

    /// Whether a worker has returned the task's message to the broker, and no worker has run or discarded it since.
    ///
    /// A failure alone does not disprove it: at a hard time limit, Celery reports both, in either order.
    func isRequeued(_ moments: [TaskMoment]) -> Bool {
        // A rejection has a text only if it requeues.
        let requeue = moments.last { $0.type == "task-cancelled" || ($0.type == "task-rejected" && $0.text != nil) }
        guard let requeue, state != "SUCCESS", state != "REVOKED", max(rejected ?? 0, revoked ?? 0) <= requeue.time
        else { return false }

        // Celery may report the wrapper of a timeout instead of the timeout.
        let isTimeout = ["TimeLimitExceeded", "ExceptionWithTraceback"].contains { exception?.hasPrefix($0) == true }

        if let start = moments.last(where: { $0.type == "task-started" }) {
            // Another worker's clock may be behind.
            let clockSkew = start.worker == requeue.worker ? 0.0 : 5.0
            if start.time > requeue.time - clockSkew {
                // The next run can start before the previous one's timeout is reported.
                let failedAtStart = (0..<1).contains((failed ?? 0) - start.time)
                return isTimeout && failedAtStart && start.time - requeue.time < 60
            }
        }

        guard let failed, failed > requeue.time, !isTimeout else { return true }
        // A much later failure is from a run whose start was missed.
        return !failedWithoutRunning && failed - requeue.time < 60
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
        guard state == "REVOKED", let started, started > retried ?? 0 else { return false }
        return !moments.contains { $0.type == "task-revoked" && $0.text?.hasPrefix("terminated") == true }
    }
}
