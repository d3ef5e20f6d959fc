import CeleryWorker

/// One task of a request, on its way to the broker.
struct TaskSubmission: Sendable {
    /// Holds only what the client has asked for until it is authorized. The gateway then adds the ID and its own headers.
    var call: TaskCall
    /// The tenant that the client has named.
    var tenant: Int?
    /// The URL to notify when the task ends.
    var webhook: String?
    /// The environment that the client has named.
    var environment: String?
}

/// What the gateway stores about a task that it has accepted. The task's state is in its environment's result backend.
struct TaskRecord: Sendable, Hashable {
    var id: String
    var task: String
    var environment: String
    /// Milliseconds since 1970.
    var created: Int
}

/// A task with its state.
final class TaskView: Sendable {
    let record: TaskRecord
    /// Nil until a worker stores a state.
    let meta: ResultMeta?

    init(record: TaskRecord, meta: ResultMeta? = nil) { (self.record, self.meta) = (record, meta) }

    var hasEnded: Bool { meta?.status.isReady == true }
}
