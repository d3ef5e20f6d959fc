/// The keys of the metadata that this library puts into log lines.
package enum LogKeys {
    /// The name of the task that a line is about.
    package static let taskName = "task_name"
    /// Its id.
    package static let taskID = "task_id"
    /// Which try it is, from 1.
    package static let attempt = "attempt"
    package static let queue = "queue"
    /// `celery@host`.
    package static let worker = "worker"
    package static let traceID = "trace_id"
}
