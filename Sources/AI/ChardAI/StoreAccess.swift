import CeleryWorker
import ChardBuiltinTasks
import ChardIO
import ChardTenantStore

/// Gives the public API its way to the stores and models: through a running task, or directly in a test.
package enum StoreAccess: Sendable {
    /// A running task, which uses its worker's stores.
    case task(TaskContext)
    /// A unit test, outside any task.
    case test(any TaskStores)

    /// Whether the current Swift task is running the body of a transaction.
    @TaskLocal static var isInTransaction = false

    /// The context of the running task, or nil in a test.
    private var taskContext: TaskContext? {
        switch self {
        case .task(let context): context
        case .test: nil
        }
    }

    /// The task's queue, which selects its pool of database connections.
    var queue: String { taskContext?.queue ?? "" }

    /// The owner of the task's entries in the cache of model responses.
    var cacheOwner: String { taskContext?.cacheOwner ?? "" }

    /// Runs a call that is safe to repeat, with the waiting and the retries of the built-in tasks.
    func call<Value>(_ body: (any TaskStores) async throws -> Value) async throws -> Value {
        do {
            switch self {
            case .test(let stores): return try await body(stores)
            case .task(let context):
                guard let stores = context.celery.taskStores else { throw Self.noStores }
                return try await stores.perform(for: context) { try await body(stores) }
            }
        } catch {
            throw Self.publicError(error)
        }
    }

    /// Runs a call on tenants' rows, in the same way as `call`.
    func callRows<Value>(_ body: (any RowStore) async throws -> Value) async throws -> Value {
        // Inside a transaction, the call would need a second connection, and could wait for its own task's locks.
        guard !Self.isInTransaction else {
            throw ExceptionRecord.runtimeError(
                "inside a transaction, rows can only be used through that transaction; call its methods instead"
            )
        }
        return try await call { try await body($0.rows(for: queue)) }
    }

    /// Converts an error of the stores, whose own types are not public, into one that an app can inspect.
    static func publicError(_ error: any Error) -> any Error {
        if case .sql(let state, let message, let constraint) = error as? TenantError {
            return Tenant.SQLError(sqlState: state, message: message, constraint: constraint)
        }
        return (error as? any PythonException)?.exceptionRecord ?? error
    }

    /// What the current attempt has written, or nil outside a task.
    var writes: RunWrites? { taskContext?.runValue(RunWrites.init) }

    /// The prefix of the records of the task's inserts, or nil outside a task.
    var ownInserts: String? { taskContext.map { "\($0.writer)/" } }

    /// Identifies a named transaction: for its tenant if it has a key, and otherwise for its task.
    func transactionRecord(_ name: String, key: String?) -> String {
        guard let key else { return writeID(key: name) { "" } }
        // The length marks where the name ends and the key begins.
        let identity = "\(name.utf8.count) \(name)\(key)"
        return "key/" + Digest.hex(Digest.sha256(Array(identity.utf8)))
    }

    /// Identifies a write, so that a repeated task does not make it twice.
    ///
    /// - Parameters:
    ///   - key: The name that the app gave the write, if any.
    ///   - digest: Describes the data of a write without a key. Numbering the writes would not work, because concurrent
    ///     ones have no order.
    func writeID(key: String?, digest: () -> String) -> String {
        guard case .task(let context) = self else { return TaskID.make() }
        let name = key.map { "key \($0)" } ?? context.nameWrite(of: digest())
        let hash = Digest.sha256(Array("\(context.message.task) \(name)".utf8))
        return "\(context.writer)/" + Digest.hex(hash.prefix(16))
    }

    private static var noStores: ExceptionRecord {
        .runtimeError(
            "this worker has no stores or models; start it with ChardWorker.run, or in a test use TestWorker(stores:)"
        )
    }
}
