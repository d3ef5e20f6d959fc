/// What the gateway stores about a task that it has accepted. The task's state is in its environment's result backend.
struct TaskRecord: Sendable, Hashable {
    var id: String
    /// The task's name.
    var task: String
    var environment: String
    /// When the task was accepted, in milliseconds since 1970.
    var created: Int
    var client = ""
    /// The FAILURE or REVOKED that the gateway has reported, as a stored result. It overrides the result backend.
    var reportedFailure: [UInt8]?
    /// Whether the gateway has reported SUCCESS. The result itself stays in the result backend.
    var hasSucceeded = false

    /// Whether the gateway has reported a final state.
    var isSettled: Bool { reportedFailure != nil || hasSucceeded }
}
