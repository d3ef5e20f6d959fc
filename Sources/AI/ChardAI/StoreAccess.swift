import CeleryWorker
import ChardBuiltinTasks
import ChardIO

/// Who calls the stores.
package enum StoreAccess: Sendable {
    case task(TaskContext)
    /// A unit test, outside any task.
    case test(any TaskStores)

    var queue: String { if case .task(let context) = self { context.queue } else { "" } }
    var cacheOwner: String { if case .task(let context) = self { context.cacheOwner } else { "" } }

    /// Runs a call that is safe to repeat, with the waiting and the retries of the built-in tasks.
    func call<Value>(_ body: (any TaskStores) async throws -> Value) async throws -> Value {
        do {
            switch self {
            case .test(let stores): return try await body(stores)
            case .task(let context):
                guard let stores = context.celery.taskStores else { throw Self.noStores }
                return try await context.attempt(isIdempotent: false) { try await body(stores) }
            }
        } catch let error as any PythonException {
            // The stores' own error types are not public.
            throw error.exceptionRecord
        }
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
