import ChardPostgres

extension TenantRows {
    /// Reads or writes keyed rows outside a transaction. Reads use the primary, so that a task sees its own writes.
    package func run(_ operation: KeyedOperation, tenant: Int) async throws -> [KeyedRow] {
        try operation.check()
        var statements = [TenantWrite.setTenant(tenant), operation.statement(tenant: tenant)]
        if case .delete = operation { statements.append(.waitForReplicas) }
        return try await onPrimary(of: tenant) { [statements] shard, _ in
            try KeyedOperation.rows(await shard.primary.pipeline(statements)[1])
        }
    }

    /// Runs `body` in a read-only transaction with one snapshot. It runs again after a move or a transient error.
    package func read<Value: Sendable>(
        tenant: Int,
        _ body: @escaping @Sendable (any RowTransaction) async throws -> Value
    ) async throws -> Value {
        try await onPrimary(of: tenant) { shard, _ in
            try await shard.primary.withConnection { connection in
                try await PostgresTransaction(connection, tenant: tenant, server: shard.name, writes: false).read(body)
            }
        }
    }

    /// Runs `body` in a transaction that commits at most once for each `record`.
    ///
    /// - Parameter body: Returns its result as JSON, or nil. It runs again after a move or a transient error.
    /// - Returns: The result of the run that was committed.
    package func write(
        tenant: Int,
        record: String,
        _ body: @escaping @Sendable (any RowTransaction) async throws -> String?
    ) async throws -> String? {
        try await onPrimary(of: tenant) { shard, _ in
            let result = try await shard.primary.withConnection { connection in
                try await PostgresTransaction(connection, tenant: tenant, server: shard.name, writes: true)
                    .write(record: record, body)
            }
            await shard.tidyIfDue()
            return result
        }
    }
}
