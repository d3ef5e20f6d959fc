import CeleryWorker

/// One task of a request, on its way to the broker.
struct TaskSubmission: Sendable {
    /// Holds only what the client has asked for until it is authorized. The gateway then adds the ID and its own headers.
    var call: TaskCall
    /// The tenant that the client has named.
    var tenant: CeleryValue?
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
    var client = ""
    /// The FAILURE or REVOKED that the gateway has reported, as a stored result. It outranks the result backend.
    var end: [UInt8]?
    /// Whether the gateway has reported SUCCESS. The result itself stays in the result backend.
    var hasSucceeded = false
}

/// A task with its state.
final class TaskView: Sendable {
    let record: TaskRecord
    /// Nil until a worker stores a state.
    let meta: ResultMeta?
    /// Another state that a worker stored after the task's end was reported.
    let laterState: TaskState?
    /// Whether the workers store this task's states where the gateway cannot see them.
    let isHidden: Bool

    /// - Parameter meta: What the result backend holds.
    init(record: TaskRecord, meta: ResultMeta? = nil, isHidden: Bool = false) {
        self.record = record
        self.isHidden = isHidden
        self.meta = record.end.map { TaskStates.meta($0, of: record.id) } ?? meta
        laterState = meta?.status == self.meta?.status ? nil : meta?.status
    }

    var hasEnded: Bool { meta?.status.isReady == true }

    /// Whether the result that the gateway has reported has expired, or was deleted or replaced.
    var isForgotten: Bool { record.hasSucceeded && meta?.status != .success }
}
