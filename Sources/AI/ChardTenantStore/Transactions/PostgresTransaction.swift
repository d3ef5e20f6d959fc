import ChardPostgres
import Synchronization

/// One attempt at a task's transaction. If it throws, the pool rolls back when it gets the connection again.
final class PostgresTransaction: RowTransaction {
    /// An older snapshot might not show that the tenant has moved.
    static let beginWrite = "BEGIN ISOLATION LEVEL READ COMMITTED"

    private let connection: PostgresConnection
    private let tenant: Int
    private let server: String
    private let writes: Bool
    /// The first failed statement. The body may have caught its error.
    private let failure = Mutex<(any Error)?>(nil)

    init(_ connection: PostgresConnection, tenant: Int, server: String, writes: Bool) {
        self.connection = connection
        self.tenant = tenant
        self.server = server
        self.writes = writes
    }

    func read<Value>(_ body: (any RowTransaction) async throws -> Value) async throws -> Value {
        let check = TenantSelect.check(tenant)
        _ = try await connection.pipeline([
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", TenantWrite.setTenant(tenant), check,
        ])
        let value = try await run(body)
        // A snapshot does not keep the partitions of agent_data, which a move drops.
        _ = try await connection.pipeline(["COMMIT AND CHAIN", TenantWrite.setTenant(tenant), check, "COMMIT"])
        return value
    }

    func write(record: String, _ body: (any RowTransaction) async throws -> String?) async throws -> String? {
        let id = PostgresValue.text(record)
        let claim = PostgresStatement("INSERT INTO chard.transactions (id) VALUES ($1) ON CONFLICT DO NOTHING", [id])
        let begun = try await connection.pipeline([
            PostgresStatement(Self.beginWrite), TenantWrite.setTenant(tenant), claim,
        ])
        guard begun[2].affected == 1 else {
            let stored = PostgresStatement("SELECT result FROM chard.transactions WHERE id = $1", [id])
            return try await connection.pipeline([stored, .waitForReplicas, "COMMIT"])[0].first?.nullableText(0)
        }
        let result = try await run(body)
        let store = result.map {
            [PostgresStatement("UPDATE chard.transactions SET result = $2 WHERE id = $1", [id, .text($0)])]
        }
        let answers = try await send((store ?? []) + ["COMMIT"])
        // The body has left a statement running, which failed since.
        guard answers.last?.command == "COMMIT" else { throw failure.withLock { $0 } ?? CancellationError() }
        return result
    }

    func run(_ operation: KeyedOperation) async throws -> [KeyedRow] {
        try operation.check()
        let statement = operation.statement(tenant: tenant, locks: writes)
        while true {
            let rows = try KeyedOperation.rows(await send([statement])[0])
            guard writes, rows.isEmpty, case .get(let key) = operation else { return rows }
            if try await lockAbsent(key) { return [] }
        }
    }

    func run(_ statement: AppStatement) async throws -> SQLRows {
        SQLRows(try await send([statement.statement])[0])
    }

    /// Others cannot insert a key that an open transaction has inserted, even if it has deleted the row again.
    ///
    /// - Returns: False if another transaction has stored the row meanwhile.
    private func lockAbsent(_ key: String) async throws -> Bool {
        let insert = PostgresStatement(
            "INSERT INTO chard.keyed_rows (key, data) VALUES ($1, 'null') ON CONFLICT DO NOTHING",
            [.text(key)]
        )
        guard try await send([insert])[0].affected == 1 else { return false }
        _ = try await send([KeyedOperation.delete(key).statement(tenant: tenant)])
        return true
    }

    /// The body may replace an error in its SQL with its own. Any other failure decides how the attempt ends.
    private func run<Value>(_ body: (any RowTransaction) async throws -> Value) async throws -> Value {
        let value: Value
        do {
            value = try await body(self)
        } catch {
            let failure = failure.withLock { $0 }
            if case .sql = failure as? TenantError { throw error }
            throw failure ?? error
        }
        if let failure = failure.withLock({ $0 }) { throw failure }
        return value
    }

    private func send(_ statements: [PostgresStatement]) async throws -> [PostgresRows] {
        if let failure = failure.withLock({ $0 }) { throw failure }
        do {
            return try await connection.pipeline(statements)
        } catch {
            let error = classify(error, isCommit: statements.last?.sql == "COMMIT")
            throw failure.withLock { first in
                first = first ?? error
                return first ?? error
            }
        }
    }

    /// A `PostgresError` remains only for `TenantRefusal`, which follows a move or repeats the transaction.
    private func classify(_ error: PostgresError, isCommit: Bool) -> any Error {
        // A silent server is noticed long before a statement's time is over.
        if error.kind == .timeout, !isCommit { return TenantError.slowStatement(server: server, reason: error.message) }
        switch error.sqlState {
        case "25006" where !writes: return TenantError.readOnly
        // An undefined table, column or function.
        case "42P01", "42703", "42883":
            let reason = [error.message, error.hint].compactMap(\.self).joined(separator: "; ")
            return TenantError.missingObject(server: server, reason: reason)
        case "42P10" where error.message.contains("ON CONFLICT"):
            return TenantError.sql(state: "42P10", message: error.message + "; include tenant_id", constraint: nil)
        case let state? where !error.isRetriable && !["TN001", "TN002", "TN003"].contains(state):
            return TenantError.sql(state: state, message: error.message, constraint: error.constraint)
        default:
            return error.kind == .invalid ? TenantError.invalid(error.message) : error
        }
    }
}
