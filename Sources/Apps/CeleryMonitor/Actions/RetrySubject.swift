import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import ChardStores

/// A task to retry, as the history and the result backend know it at one time.
struct RetrySubject: Sendable {
    let task: TaskRecord
    /// The task's stored result, or nil if it has none or it cannot be read.
    private(set) var stored: ResultMeta?
    /// The error, if the result backend is unavailable.
    private(set) var storedFailure: String?

    /// - Throws: `PageError.notFound` if the task is not in the history.
    init(id: String, monitor: Monitor) async throws {
        guard let task = try await monitor.history.task(id) else {
            throw PageError.notFound("Task \(id) is not in the history.")
        }
        self.task = task
        do {
            stored = try await monitor.storedResult(id)
        } catch CeleryError.noResultBackend, is JSONError {
            stored = nil
        } catch {
            storedFailure = "\(error)"
        }
    }

    var hasSucceeded: Bool { task.state == "SUCCESS" || stored?.status == .success }
}
