import CeleryProtocol

extension TaskContext {
    /// Whether somebody has asked the task to stop (`AsyncResult.abort`, Python's `AbortableAsyncResult.abort`).
    ///
    /// Each call asks the result backend: ask every second or so, not in a tight loop. A state that the task stores
    /// itself afterwards, such as PROGRESS, takes the wish's place. False without a result backend.
    public func isAborted() async throws -> Bool {
        try await services.results?.isAborted(id) ?? false
    }
}
