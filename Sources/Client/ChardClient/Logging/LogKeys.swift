/// The metadata keys of this library's log lines.
package enum LogKeys {
    /// The name of the task that a line is about.
    package static let taskName = "task_name"
    /// The task's ID.
    package static let taskID = "task_id"
    /// The attempt, counted from 1.
    package static let attempt = "attempt"
    package static let queue = "queue"
    /// The worker's node name, such as `celery@host`.
    package static let worker = "worker"
    package static let traceID = "trace_id"
}
