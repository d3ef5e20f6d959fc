import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections

/// The answers about results (`flower/api/tasks.py`).
enum TaskAnswer {
    /// Id and state; without a result backend the id alone.
    static func sent(_ result: AsyncResult<CeleryValue>, _ monitor: Monitor) async throws -> CeleryMap {
        var answer: CeleryMap = ["task-id": .string(result.id)]
        do {
            answer["state"] = .string(try await state(result.id, monitor))
        } catch CeleryError.noResultBackend {
            return answer
        }
        return answer
    }

    /// What is stored now; without what came of it.
    static func state(_ id: String, _ monitor: Monitor) async throws -> String {
        (try await monitor.storedResult(id)?.status ?? .pending).rawValue
    }

    /// `result`, and for a failure `traceback`; an exception is shown as Python's `repr`.
    ///
    /// - Parameter result: For a returned value. Errors are always redacted, because they can hold the worker's secrets.
    static func add(_ meta: ResultMeta, to answer: inout CeleryMap, _ monitor: Monitor, result: Redaction) {
        let redaction = monitor.redaction(for: meta)
        let result = result.isEnabled ? redaction : result
        answer["result"] = meta.exception.map { .string(redaction.text($0.pythonRepr)) } ?? result.value(meta.result)
        if meta.status == .failure {
            answer["traceback"] = redaction.text(meta.traceback).map(CeleryValue.string) ?? .null
        }
    }

    static func unavailable(_ error: any Error) -> APIError {
        if case CeleryError.noResultBackend = error { return .unavailable("no result backend is configured") }
        return .unavailable("cannot query the result backend: \(error)")
    }

    /// Seconds, from 0 to `TaskPosting.maxWait`.
    static func wait(_ seconds: Double) -> Duration { .seconds(min(max(seconds, 0), TaskPosting.maxWait)) }
}
