public import ChardAI
import ChardBuiltinTasks
import ChardTenantStore
public import ChardTesting

/// Rows, vector collections and models in memory, for unit tests.
///
///     let stores = TestStores { prompt in "Restart it." }
///     let worker = try TestWorker(stores: stores) { celery in celery.register(Answer.self) }
///
/// Texts are embedded by their words, so a search finds the documents that share words with its text.
public struct TestStores: Sendable {
    /// What a test can make unavailable.
    public enum Store: Sendable, Hashable, CaseIterable {
        /// The PostgreSQL shards.
        case rows
        /// The vector stores.
        case vectors
        /// The model servers, which also embed texts.
        case models
    }

    let memory: MemoryStores
    let faults = StoreFaults()

    /// Creates empty stores.
    ///
    /// - Parameter model: Returns a model's response to a prompt. A conversation's prompt has one line for each
    ///   message. The default repeats the prompt.
    public init(model: @escaping @Sendable (_ prompt: String) async throws -> String = { $0 }) {
        memory = MemoryStores(model: model)
    }

    private init(_ memory: MemoryStores) { self.memory = memory }

    /// Runs `body` with stores that keep their rows in PostgreSQL, for tasks that use SQL.
    ///
    /// Each call creates a new database, and drops it afterwards. Collections and models are in memory.
    ///
    /// - Parameters:
    ///   - url: A server whose user may create databases and roles, such as `postgres://postgres@localhost/postgres`.
    ///   - migrations: The folder of your SQL files.
    ///   - model: Responds to prompts, as in ``init(model:)``.
    ///   - body: The test.
    public nonisolated(nonsending) static func withPostgres<Result>(
        _ url: String,
        migrations: String? = nil,
        model: @escaping @Sendable (_ prompt: String) async throws -> String = { $0 },
        _ body: (TestStores) async throws -> Result
    ) async throws -> Result {
        try await TemporaryShard.with(server: url, migrations: migrations, logger: .errorsOnly) { rows in
            try await body(TestStores(MemoryStores(rows: rows, model: model)))
        }
    }

    /// A tenant's data, to prepare or check it outside a task.
    public func tenant(_ id: Int) -> Tenant { Tenant(id: id, access: .test(memory)) }

    /// Makes the calls of tasks fail as they do during an outage. The test can still use ``tenant(_:)``.
    public func makeUnavailable(_ store: Store) { faults.set(store, isAvailable: false) }

    /// Ends an outage. The tasks that wait for it can then run.
    public func makeAvailable(_ store: Store) { faults.set(store, isAvailable: true) }
}

extension TestWorker {
    /// Creates a worker whose tasks use these stores.
    public convenience init(
        _ configuration: WorkerConfiguration = WorkerConfiguration(),
        stores: TestStores,
        flowControl: Bool = false,
        register: (Celery) throws -> Void
    ) throws {
        try self.init(configuration, flowControl: flowControl, register: register)
        celery.use(FaultyStores(stores: stores.memory, faults: stores.faults))
        celery.use(stores.faults)
    }
}
