import CeleryWorker
import ChardTenantStore

extension Tenant {
    /// The maximum size of the JSON that a named transaction may return.
    private static var maxResultBytes: Int { 1 << 20 }

    /// Carries an error of the task's code past the stores' error handling.
    private struct BodyError: Error {
        let error: any Error
    }

    /// Runs a transaction that only reads. All of its statements see the same snapshot.
    ///
    /// - Parameter body: Runs the statements. It may run again after the tenant has moved or after an outage.
    public func transaction<Value: Sendable>(
        _ body: @escaping @Sendable (Transaction) async throws -> Value
    ) async throws -> Value {
        try await callRowsUnwrappingErrors { rows in
            try await rows.read(tenant: id) { transaction in try await run(body, in: transaction) }
        }
    }

    /// Runs a transaction that commits once for each task. After that, the task's retries and redeliveries get the
    /// stored result, and do not run `body`.
    ///
    /// - Parameters:
    ///   - name: Without a key, a task can use each name once for a tenant.
    ///   - key: Makes the transaction commit once for this name and key, whichever task asks. It is kept for 30 days.
    ///   - body: It runs again after a deadlock, a move or an outage, so it should only use the transaction. If it
    ///     throws, nothing is stored. Its result may have up to 1 MiB of JSON.
    @discardableResult
    public func transaction<Value: Codable & Sendable>(
        _ name: String,
        key: String? = nil,
        _ body: @escaping @Sendable (Transaction) async throws -> Value
    ) async throws -> Value {
        let json = try await write(name, key: key) { transaction in
            let json = try CeleryEncoder().json(await body(transaction))
            guard json.count <= Self.maxResultBytes else {
                throw ExceptionRecord.valueError(
                    "transaction \"\(name)\" was rolled back, because its result of \(json.count) bytes is above the "
                        + "limit of \(Self.maxResultBytes); return less, and read the rest afterwards"
                )
            }
            return String(decoding: json, as: UTF8.self)
        }

        do {
            let decoder = CeleryDecoder(limits: DecodingLimits().exact)
            return try decoder.decode(Value.self, json: Array((json ?? "null").utf8))
        } catch {
            throw ExceptionRecord.valueError(
                "transaction \"\(name)\" has committed, but its stored result is not a valid \(Value.self): \(error)"
            )
        }
    }

    /// Runs a transaction that commits once for each task, and has no result.
    public func transaction(
        _ name: String,
        key: String? = nil,
        _ body: @escaping @Sendable (Transaction) async throws -> Void
    ) async throws {
        _ = try await write(name, key: key) { transaction in
            try await body(transaction)
            return nil
        }
    }

    /// Runs a named transaction, unless it has already committed. Returns the JSON of its result.
    private func write(
        _ name: String,
        key: String?,
        _ body: @escaping @Sendable (Transaction) async throws -> String?
    ) async throws -> String? {
        let record = access.transactionRecord(name, key: key)
        // A transaction with a key may be repeated, so only those without one are tracked.
        let writes = key == nil ? access.writes : nil
        if let writes, !writes.begin(transaction: record, tenant: id) {
            throw ExceptionRecord.valueError(
                "this task has already run a transaction named \"\(name)\" for tenant \(id); give each one its own name "
                    + "or key"
            )
        }

        do {
            return try await callRowsUnwrappingErrors { rows in
                try await rows.write(tenant: id, record: record) { try await run(body, in: $0) }
            }
        } catch {
            writes?.forget(transaction: record, tenant: id)
            throw error
        }
    }

    /// Runs the app's code in an open transaction, and wraps whatever it throws in a `BodyError`.
    private func run<Value>(
        _ body: (Transaction) async throws -> Value,
        in transaction: any RowTransaction
    ) async throws -> Value {
        do {
            return try await StoreAccess.$isInTransaction.withValue(true) {
                try await body(Transaction(tenant: id, rows: transaction))
            }
        } catch {
            throw BodyError(error: error)
        }
    }

    /// Calls the row store, and rethrows the app's own errors as they were thrown.
    private func callRowsUnwrappingErrors<Value>(_ call: (any RowStore) async throws -> Value) async throws -> Value {
        do {
            return try await access.callRows(call)
        } catch let failure as BodyError {
            throw failure.error
        }
    }
}
