import CeleryProtocol

extension TaskContext {
    /// Whether the task was aborted (`AsyncResult.abort`, Python's `AbortableAsyncResult.abort`).
    ///
    /// Each call reads the result backend, so call it about once a second. A state that the task stores afterwards, such as
    /// PROGRESS, overwrites the abort. False without a result backend.
    public func isAborted() async throws -> Bool {
        try await services.results?.isAborted(id) ?? false
    }
}
