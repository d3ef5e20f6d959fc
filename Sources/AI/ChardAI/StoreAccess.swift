import CeleryWorker
import ChardBuiltinTasks
import ChardIO
import ChardTenantStore

/// Who calls the stores.
package enum StoreAccess: Sendable {
    case task(TaskContext)
    /// A unit test, outside any task.
    case test(any TaskStores)

    @TaskLocal static var isInTransaction = false

    var queue: String { if case .task(let context) = self { context.queue } else { "" } }
    var cacheOwner: String { if case .task(let context) = self { context.cacheOwner } else { "" } }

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

    /// As `call`, for tenants' rows.
    func callRows<Value>(_ body: (any RowStore) async throws -> Value) async throws -> Value {
        // The call would need a second connection, and could wait for the locks of its own task.
        guard !Self.isInTransaction else {
            throw ExceptionRecord.runtimeError(
                "inside a transaction, rows can only be used through that transaction; call its methods instead"
            )
        }
        return try await call { try await body($0.rows(for: queue)) }
    }

    /// The stores' own error types are not public.
    static func publicError(_ error: any Error) -> any Error {
        if case .sql(let state, let message, let constraint) = error as? TenantError {
            return Tenant.SQLError(sqlState: state, message: message, constraint: constraint)
        }
        return (error as? any PythonException)?.exceptionRecord ?? error
    }

    /// Nil outside a task.
    var writes: RunWrites? { if case .task(let context) = self { context.runValue(RunWrites.init) } else { nil } }

    /// What the records of the task's inserts start with.
    var ownInserts: String? { if case .task(let context) = self { "\(context.writer)/" } else { nil } }

    /// Identifies a named transaction: for its tenant if it has a key, and otherwise for its task.
    func transactionRecord(_ name: String, key: String?) -> String {
        guard let key else { return writeID(key: name) { "" } }
        return "key/" + Digest.hex(Digest.sha256(Array("\(name.utf8.count) \(name)\(key)".utf8)))
    }

    /// Identifies a write, so that a repeated task does not make it twice.
    ///
    /// - Parameter digest: Used without a key. Counting the writes would not do, because concurrent ones have no order.
    func writeID(key: String?, digest: () -> String) -> String {
        guard case .task(let context) = self else { return TaskID.make() }
        let name = key.map { "key \($0)" } ?? context.nameWrite(of: digest())
        return "\(context.writer)/"
            + Digest.hex(Digest.sha256(Array("\(context.message.task) \(name)".utf8)).prefix(16))
    }

    private static var noStores: ExceptionRecord {
        .runtimeError(
            "this worker has no stores or models; start it with ChardWorker.run, or in a test use TestWorker(stores:)"
        )
    }
}
