import CeleryProtocol

/// A task that runs itself.
public protocol RunnableTask: CeleryTask {
    associatedtype Output

    /// Does the work.
    ///
    /// A returned value is success. Throw `context.retry(…)`, `TaskRejected` or `TaskIgnored` for those endings; any
    /// other error is a failure, which the retry policy may turn into a retry. Cancelled when the soft time limit
    /// passes.
    func run(_ context: TaskContext) async throws -> Output
}
