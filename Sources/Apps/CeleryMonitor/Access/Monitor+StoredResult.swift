import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardMonitorModel

extension Monitor {
    /// A result that is larger is not read: it would have to be held, parsed and written for everybody who looks.
    static var mostBytes: Int { 8 << 20 }

    /// What the result backend has of a task.
    ///
    /// - Throws: `MonitorError` when it is too large.
    func storedResult(_ id: String) async throws -> ResultMeta? {
        let meta: ResultMeta? = try await ask(.redis) {
            if let meta = try await appResult(id) { return meta }
            let size = try await celery.resultSize(id)
            guard size <= Self.mostBytes else { throw tooLarge(size) }
            return try await celery.result(id).meta()
        }
        guard let meta else { return nil }
        return await withoutCopiedSecrets(meta)
    }

    /// Waits for the end of a task.
    ///
    /// - Throws: `MonitorError` when what it stored is too large, `CeleryError.timedOut`.
    func endedResult(_ id: String, timeout: Duration) async throws -> ResultMeta {
        do {
            return try await withoutCopiedSecrets(celery.ended(id, timeout: timeout, maxBytes: Self.mostBytes))
        } catch let error as ResultTooLarge {
            throw tooLarge(error.bytes)
        }
    }

    func tooLarge(_ size: Int) -> MonitorError {
        MonitorError(
            "The stored result is too large for the monitor (\(Format.bytes(size))). "
                + "Use \(commands.chard) result to view it."
        )
    }
}
