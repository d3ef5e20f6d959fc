import ChardTenantStore

extension Tenant {
    /// An open transaction on the tenant's server. It sees only the tenant's rows.
    ///
    /// After a statement has failed, the transaction is rolled back, even if you catch the error.
    public struct Transaction: Sendable {
        let tenant: Int
        let rows: any RowTransaction

        /// Runs one statement.
        ///
        /// - Returns: The number of rows that it changed.
        @discardableResult
        public func execute(_ sql: SQL) async throws -> Int {
            try await withPublicErrors { try await rows.run(sql.statement()).count }
        }

        /// Runs one statement, and decodes its rows.
        ///
        /// Each property takes the column of its name, ignoring case and underscores: `accountID` takes `account_id`.
        /// A single column that no property takes decodes as the value itself.
        public func query<Row: Decodable>(_ sql: SQL, as type: Row.Type) async throws -> [Row] {
            try await withPublicErrors { try await rows.run(sql.statement()).decoded(as: type) }
        }

        /// Stores a value under a key, as ``Tenant/put(_:key:)`` does.
        public func put(_ value: some Encodable, key: String) async throws { try await keyed.put(value, key: key) }

        /// Reads a row, as ``Tenant/get(_:key:)`` does. A named transaction locks the key until it ends, even if the
        /// key has no row.
        public func get<Value: Decodable>(_ type: Value.Type, key: String) async throws -> Value? {
            try await keyed.get(type, key: key)
        }

        /// Deletes a row, as ``Tenant/delete(key:)`` does.
        public func delete(key: String) async throws { _ = try await keyed.run(.delete(key)) }

        /// Reads a page of rows, as ``Tenant/list(_:prefix:after:limit:)`` does. A named transaction locks the rows
        /// until it ends.
        public func list<Value: Decodable>(
            _ type: Value.Type,
            prefix: String = "",
            after: String? = nil,
            limit: Int = 100
        ) async throws -> [(key: String, value: Value)] {
            try await keyed.list(type, prefix: prefix, after: after, limit: limit)
        }

        private var keyed: KeyedRows {
            KeyedRows(tenant: tenant) { operation in
                try await withPublicErrors { try await rows.run(operation) }
            }
        }

        /// Runs a call, and converts the store's errors into public types.
        private func withPublicErrors<Value>(_ call: () async throws -> Value) async throws -> Value {
            do {
                return try await call()
            } catch {
                throw StoreAccess.publicError(error)
            }
        }
    }
}
