/// Calls the middleware around a task's body, from the outermost to the innermost.
final class RunMiddleware: Sendable {
    private let all: [any TaskMiddleware]

    /// Returns nil if the program has no task middleware.
    init?(_ celery: Celery) {
        all = celery.middleware.chain?.all.compactMap { $0 as? any TaskMiddleware } ?? []
        if all.isEmpty { return nil }
    }

    /// Calls the middleware at `index`, or the task's body after the last one.
    func run(_ context: TaskContext, from index: Int = 0) async throws -> TaskValue {
        guard index < all.count else { return TaskValue(json: try await context.run.known.task.body(context)) }
        return try await all[index].run(context, next: NextRun(chain: self, context: context, index: index + 1))
    }
}
