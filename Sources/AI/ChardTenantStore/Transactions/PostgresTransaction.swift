import ChardPostgres
import Synchronization

/// One attempt at a task's transaction. If the attempt throws, the pool rolls back when the connection is returned.
final class PostgresTransaction: RowTransaction {
    /// Begins a writing transaction. It reads committed data, because an older snapshot might not show that the tenant
    /// has moved.
    static let beginWrite = "BEGIN ISOLATION LEVEL READ COMMITTED"

    /// The error codes with which Chard's triggers reject a tenant, for example because it is moving.
    private static let tenantRejectionStates = ["TN001", "TN002", "TN003"]

    private let connection: PostgresConnection
    private let tenant: Int
    private let server: String
    private let writes: Bool
    /// The error of the first statement that failed. It is kept here because the body may have caught it.
    private let failure = Mutex<(any Error)?>(nil)

    init(_ connection: PostgresConnection, tenant: Int, server: String, writes: Bool) {
        self.connection = connection
        self.tenant = tenant
        self.server = server
        self.writes = writes
    }

    /// Runs `body` in a read-only transaction with one snapshot.
    func read<Value>(_ body: (any RowTransaction) async throws -> Value) async throws -> Value {
        let check = TenantSelect.check(tenant)
        _ = try await connection.pipeline([
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", TenantWrite.setTenant(tenant), check,
        ])
        let value = try await runBody(body)
        // A snapshot does not keep the partitions of agent_data, which a move drops. So the tenant is checked again.
        _ = try await connection.pipeline(["COMMIT AND CHAIN", TenantWrite.setTenant(tenant), check, "COMMIT"])
        return value
    }

    /// Runs `body` and stores its result. If the record shows that the transaction has already committed, it returns
    /// the stored result instead.
    func write(record: String, _ body: (any RowTransaction) async throws -> String?) async throws -> String? {
        let id = PostgresValue.text(record)
        let claim = PostgresStatement("INSERT INTO chard.transactions (id) VALUES ($1) ON CONFLICT DO NOTHING", [id])
        let beginReplies = try await connection.pipeline([
            PostgresStatement(Self.beginWrite), TenantWrite.setTenant(tenant), claim,
        ])
        let isClaimed = beginReplies[2].affected == 1
        guard isClaimed else { return try await readResultAndCommit(of: id) }

        let result = try await runBody(body)
        try await commit(result: result, of: id)
        return result
    }

    /// Ends a transaction whose record already exists, and returns the result that is stored in it.
    private func readResultAndCommit(of id: PostgresValue) async throws -> String? {
        let select = PostgresStatement("SELECT result FROM chard.transactions WHERE id = $1", [id])
        let replies = try await connection.pipeline([select, .waitForReplicas, "COMMIT"])
        return try replies[0].first?.nullableText(0)
    }

    /// Stores the result in the transaction's record, and commits.
    private func commit(result: String?, of id: PostgresValue) async throws {
        var statements: [PostgresStatement] = []
        if let result {
            statements.append(
                PostgresStatement("UPDATE chard.transactions SET result = $2 WHERE id = $1", [id, .text(result)])
            )
        }
        let commitReplies = try await send(statements + ["COMMIT"])

        // PostgreSQL rolls back instead if the body has left a statement running that has failed since.
        guard commitReplies.last?.command == "COMMIT" else { throw failure.withLock { $0 } ?? CancellationError() }
    }

    func run(_ operation: KeyedOperation) async throws -> [KeyedRow] {
        try operation.check()
        let statement = operation.statement(tenant: tenant, locks: writes)
        while true {
            let rows = try KeyedOperation.rows(await send([statement])[0])
            // A writing transaction locks what it reads, even a missing row. If that row appears meanwhile, it is read.
            guard writes, rows.isEmpty, case .get(let key) = operation else { return rows }
            if try await lockAbsent(key) { return [] }
        }
    }

    func run(_ statement: AppStatement) async throws -> SQLRows {
        SQLRows(try await send([statement.statement])[0])
    }

    /// Locks a key that has no row, by inserting a row and deleting it again. Others cannot insert that key until this
    /// transaction ends.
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

    /// Runs the body, and throws if it or one of its statements has failed.
    ///
    /// The body may replace an error in its own SQL with another error. Any other failure of a statement takes
    /// precedence, because it decides whether the transaction is repeated.
    private func runBody<Value>(_ body: (any RowTransaction) async throws -> Value) async throws -> Value {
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

    /// Sends statements, unless an earlier one has failed. It records the first failure.
    private func send(_ statements: [PostgresStatement]) async throws -> [PostgresRows] {
        if let failure = failure.withLock({ $0 }) { throw failure }
        do {
            return try await connection.pipeline(statements)
        } catch {
            let error = classify(error, isCommit: statements.last?.sql == "COMMIT")
            throw failure.withLock { failure in
                let firstFailure = failure ?? error
                failure = firstFailure
                return firstFailure
            }
        }
    }

    /// Converts a statement's error for the task. An error stays a `PostgresError` only if `TenantRefusal` should
    /// handle it, by following a move or repeating the transaction.
    private func classify(_ error: PostgresError, isCommit: Bool) -> any Error {
        // A silent server is noticed long before a statement times out, so the statement itself was too slow.
        if error.kind == .timeout, !isCommit { return TenantError.slowStatement(server: server, reason: error.message) }

        switch error.sqlState {
        case SQLState.readOnlyTransaction where !writes:
            return TenantError.readOnly
        case SQLState.undefinedTable, SQLState.undefinedColumn, SQLState.undefinedFunction:
            let reason = [error.message, error.hint].compactMap(\.self).joined(separator: "; ")
            return TenantError.missingObject(server: server, reason: reason)
        case SQLState.invalidColumnReference where error.message.contains("ON CONFLICT"):
            // No unique key matches the columns of ON CONFLICT.
            let message = error.message + "; include tenant_id"
            return TenantError.sql(state: SQLState.invalidColumnReference, message: message, constraint: nil)
        case let state? where !error.isRetriable && !Self.tenantRejectionStates.contains(state):
            return TenantError.sql(state: state, message: error.message, constraint: error.constraint)
        default:
            return error.kind == .invalid ? TenantError.invalid(error.message) : error
        }
    }
}
