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
            try await translating { try await rows.run(sql.statement()).count }
        }

        /// Runs one statement, and decodes its rows.
        ///
        /// Each property takes the column of its name, ignoring case and underscores: `accountID` takes `account_id`.
        /// A single column that no property takes decodes as the value itself.
        public func query<Row: Decodable>(_ sql: SQL, as type: Row.Type) async throws -> [Row] {
            try await translating { try await rows.run(sql.statement()).decoded(as: type) }
        }

        /// As ``Tenant/put(_:key:)``.
        public func put(_ value: some Encodable, key: String) async throws { try await keyed.put(value, key: key) }

        /// As ``Tenant/get(_:key:)``. A named transaction locks the key until it ends, even if it has no row.
        public func get<Value: Decodable>(_ type: Value.Type, key: String) async throws -> Value? {
            try await keyed.get(type, key: key)
        }

        /// As ``Tenant/delete(key:)``.
        public func delete(key: String) async throws { _ = try await keyed.run(.delete(key)) }

        /// As ``Tenant/list(_:prefix:after:limit:)``. A named transaction locks the rows until it ends.
        public func list<Value: Decodable>(
            _ type: Value.Type,
            prefix: String = "",
            after: String? = nil,
            limit: Int = 100
        ) async throws -> [(key: String, value: Value)] {
            try await keyed.list(type, prefix: prefix, after: after, limit: limit)
        }

        private var keyed: KeyedRows {
            KeyedRows(tenant: tenant) { operation in try await translating { try await rows.run(operation) } }
        }

        private func translating<Value>(_ call: () async throws -> Value) async throws -> Value {
            do {
                return try await call()
            } catch {
                throw StoreAccess.publicError(error)
            }
        }
    }
}
