public import CeleryWorker
import ChardBuiltinTasks
import ChardTenantStore

extension Tenant {
    /// PostgreSQL rejected a statement, or the commit. Python sees a `ValueError` if the data was the cause, and a
    /// `RuntimeError` otherwise.
    public struct SQLError: PythonException, Sendable, Hashable, CustomStringConvertible {
        /// PostgreSQL's error code, such as `23505` for a duplicate key.
        public let sqlState: String
        public let message: String
        /// The name of the violated constraint.
        public let constraint: String?

        public var description: String { cause.description }
        public var exceptionRecord: ExceptionRecord { cause.exceptionRecord }

        private var cause: TenantError { .sql(state: sqlState, message: message, constraint: constraint) }
    }
}
