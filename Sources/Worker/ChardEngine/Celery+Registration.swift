extension Celery {
    package var registry: TaskRegistry { attachments.one { TaskRegistry(directory).withBuiltins() } }

    /// Registers a task that runs itself.
    public func register<T: RunnableTask>(_ type: T.Type) where T.Output: Encodable {
        registry.register(RegisteredTask(runnable: type))
    }

    /// Registers a task that runs itself and returns nothing.
    public func register<T: RunnableTask>(_ type: T.Type) where T.Output == Void {
        registry.register(RegisteredTask(type) { task, context in try await task.run(context) })
    }

    /// Registers a body for a task, so that the worker can supply what the task depends on.
    public func register<T: CeleryTask>(
        _ type: T.Type,
        run: @escaping @Sendable (T, TaskContext) async throws -> T.Output
    ) where T.Output: Encodable {
        registry.register(RegisteredTask(type, run: run))
    }

    /// Registers a body for a task that returns nothing.
    public func register<T: CeleryTask>(
        _ type: T.Type,
        run: @escaping @Sendable (T, TaskContext) async throws -> Void
    ) where T.Output == Void {
        registry.register(RegisteredTask(type, run: run))
    }

    /// Registers a body that returns a value for a task that declares no `Output`; senders get the value.
    public func register<T: CeleryTask, Value: Encodable & Sendable>(
        _ type: T.Type,
        run: @escaping @Sendable (T, TaskContext) async throws -> Value
    ) where T.Output == Void {
        registry.register(RegisteredTask(type, returning: Value.self, run: run))
    }
}
