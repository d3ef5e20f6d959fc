public import ChardAI

extension TestStores {
    /// Checks that a task is safe to retry.
    ///
    /// The check runs the task repeatedly, each time on new stores. It interrupts the task before and after each store
    /// call and at its end, and then retries it. Registered tasks that the task sends without a delay run too. The
    /// numbers of rows and documents, and their keys and IDs, must match those of an undisturbed run. Keys and IDs that
    /// differ between undisturbed runs are only counted.
    ///
    /// - Parameters:
    ///   - task: The task to check. It must succeed when undisturbed.
    ///   - configuration: The settings, as for a `TestWorker`.
    ///   - postgres: For tasks that use SQL, a server as in ``withPostgres(_:migrations:model:_:)``.
    ///   - migrations: The folder of your SQL files.
    ///   - model: Responds to prompts, as in ``init(model:)``. By default, the same prompt gets a different response
    ///     each time.
    ///   - register: Registers the tasks.
    ///   - setUp: Fills the new stores of each run.
    ///   - comparing: Reads a further value from the stores after each run, such as a balance. The value must be equal
    ///     in all runs.
    /// - Throws: ``RetryCheckFailure``, or the error of an undisturbed run.
    public nonisolated(nonsending) static func checkRetries<Extra: Equatable>(
        of task: some CeleryTask,
        configuration: WorkerConfiguration = WorkerConfiguration(),
        postgres: String? = nil,
        migrations: String? = nil,
        model: (@Sendable (_ prompt: String) async throws -> String)? = nil,
        register: @escaping (Celery) throws -> Void,
        setUp: @escaping (TestStores) async throws -> Void = { _ in },
        comparing: @escaping (TestStores) async throws -> Extra = { (_: TestStores) in true }
    ) async throws {
        try await RetryCheck(
            configuration: configuration,
            postgres: postgres,
            migrations: migrations,
            model: model,
            register: register,
            setUp: setUp,
            extra: comparing
        ).check(task.s)
    }

    /// Checks that every task of a workflow is safe to retry. The parameters are those for a single task.
    public nonisolated(nonsending) static func checkRetries<Output, Extra: Equatable>(
        of workflow: Workflow<Void, Output>,
        configuration: WorkerConfiguration = WorkerConfiguration(),
        postgres: String? = nil,
        migrations: String? = nil,
        model: (@Sendable (_ prompt: String) async throws -> String)? = nil,
        register: @escaping (Celery) throws -> Void,
        setUp: @escaping (TestStores) async throws -> Void = { _ in },
        comparing: @escaping (TestStores) async throws -> Extra = { (_: TestStores) in true }
    ) async throws {
        try await RetryCheck(
            configuration: configuration,
            postgres: postgres,
            migrations: migrations,
            model: model,
            register: register,
            setUp: setUp,
            extra: comparing
        ).check(workflow.signature)
    }

    /// Checks that every task of a workflow that ends with a group is safe to retry.
    public nonisolated(nonsending) static func checkRetries<Element, Extra: Equatable>(
        of group: WorkflowGroup<Void, Element>,
        configuration: WorkerConfiguration = WorkerConfiguration(),
        postgres: String? = nil,
        migrations: String? = nil,
        model: (@Sendable (_ prompt: String) async throws -> String)? = nil,
        register: @escaping (Celery) throws -> Void,
        setUp: @escaping (TestStores) async throws -> Void = { _ in },
        comparing: @escaping (TestStores) async throws -> Extra = { (_: TestStores) in true }
    ) async throws {
        try await RetryCheck(
            configuration: configuration,
            postgres: postgres,
            migrations: migrations,
            model: model,
            register: register,
            setUp: setUp,
            extra: comparing
        ).check(group.signature)
    }
}
