import CeleryProtocol

extension Celery {
    /// Registers a task that binds its own arguments, for families of tasks that differ only in their names.
    ///
    /// - Parameter positional: The parameters that may be passed by position.
    package func register(
        untyped name: String,
        positional: [String],
        _ body:
            @escaping @Sendable (_ args: [CeleryValue], _ kwargs: CeleryMap, TaskContext) async throws -> CeleryValue
    ) {
        let task = RegisteredTask(name: name, options: TaskOptions(), parameterNames: positional) { context in
            let (args, kwargs) = try context.arguments.values(limits: DecodingLimits().exact)
            return JSONWriter.bytes(try await body(args, kwargs, context))
        }
        registry.register(task)
    }
}
