import CeleryWorker

/// Sends a task once more, with the arguments it had.
struct TaskRetry: Action {
    static let name = "task-retry"

    private let id: String
    /// Where nothing tells its queue, the form asks for it.
    private let queue: String?

    init(_ form: ActionForm) throws(PageError) {
        id = try form.text("id")
        queue = form.value("queue")
    }

    var subject: String { id }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        let repetition = try await TaskRepetition.find(id, monitor, queue: queue)
        let new = try await repetition.send(monitor, as: identity)
        return "\(repetition.name) was retried as \(new)."
    }
}
