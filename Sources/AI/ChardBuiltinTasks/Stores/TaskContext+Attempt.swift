import CeleryWorker
import ChardInference
import ChardTenantStore

/// An error after which the same call may succeed without anybody changing it.
protocol RetriableError: Error {
    var isRetriable: Bool { get }
    /// When, if the server says so.
    var retryAfter: Duration? { get }
}

extension RetriableError {
    var retryAfter: Duration? { nil }
}

extension TenantError: RetriableError {}
extension VectorError: RetriableError {}
extension InferenceError: RetriableError {
    var retryAfter: Duration? {
        if case .unavailable(_, _, let delay) = self { delay.map { min($0, .seconds(3600)) } } else { nil }
    }
}

extension TaskContext {
    /// Runs a body that asks servers. What may succeed later becomes a retry by the policy of the task's queue; everything
    /// else is the task's failure.
    func attempt<Value>(_ body: () async throws -> Value) async throws -> Value {
        do {
            return try await body()
        } catch let error as any RetriableError where error.isRetriable {
            throw retry(after: error.retryAfter, cause: error)
        }
    }
}
