import ChardTenantStore

extension Tenant {
    /// Stores a value as JSON, and replaces the row that has this key. It is safe to repeat.
    ///
    /// To change a value that others may change too, read and write it in a named transaction.
    ///
    /// - Parameters:
    ///   - value: The row.
    ///   - key: Identifies the row among the tenant's rows. It may have up to 1,024 bytes.
    public func put(_ value: some Encodable, key: String) async throws { try await keyed.put(value, key: key) }

    /// Returns the value of the row with this key, or nil if there is none.
    public func get<Value: Decodable>(_ type: Value.Type, key: String) async throws -> Value? {
        try await keyed.get(type, key: key)
    }

    /// Deletes the row with this key, if it exists.
    public func delete(key: String) async throws { _ = try await keyed.run(.delete(key)) }

    /// Returns a page of keyed rows, ordered by the bytes of their keys. The last page has fewer than `limit` rows.
    ///
    /// - Parameters:
    ///   - type: Every row of the page must decode as this type.
    ///   - prefix: Only keys that start with it.
    ///   - after: The previous page's last key.
    ///   - limit: From 1 to 10,000.
    public func list<Value: Decodable>(
        _ type: Value.Type,
        prefix: String = "",
        after: String? = nil,
        limit: Int = 100
    ) async throws -> [(key: String, value: Value)] {
        try await keyed.list(type, prefix: prefix, after: after, limit: limit)
    }

    private var keyed: KeyedRows {
        KeyedRows(tenant: id) { operation in
            try await access.callRows { store in try await store.run(operation, tenant: id) }
        }
    }
}
