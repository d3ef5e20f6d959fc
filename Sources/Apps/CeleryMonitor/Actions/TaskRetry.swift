import CeleryWorker
import ChardMonitorModel

/// Retries a task that has ended: as a new task with the same arguments, or through its durable process.
struct TaskRetry: Action {
    static let name = "task-retry"
    static let runsTasks = true

    private let id: String
    /// Where nothing tells its queue, the form asks for it.
    private let queue: String?
    private let consent: TaskRetries.Consent

    init(_ form: ActionForm) throws(PageError) {
        id = try form.text("id")
        queue = form.value("queue")
        consent = TaskRetries.Consent(
            isLost: form.value("lost") == "yes",
            isStopped: form.value("stopped") == "yes",
            isRevoked: form.value("revoked") == "yes"
        )
    }

    var subject: String { id }
    var details: String { consent.details }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        var retries = TaskRetries(monitor, ids: [id])
        return try await retries.retry(id, as: identity, queue: queue, consent: consent).text
    }
}
