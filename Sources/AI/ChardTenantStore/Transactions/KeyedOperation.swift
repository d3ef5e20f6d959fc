import ChardPostgres

/// A row with a key that is unique for its tenant.
package struct KeyedRow: Sendable, Equatable {
    package let key: String
    /// The row's value as JSON.
    package let data: String

    package init(key: String, data: String) {
        self.key = key
        self.data = data
    }
}

/// A read or a write of keyed rows. Every operation is safe to repeat. Keys are compared and ordered by their bytes.
package enum KeyedOperation: Sendable {
    case get(String)
    case list(prefix: String, after: String?, limit: Int)
    case put(KeyedRow)
    case delete(String)

    private static let maxKeyBytes = 1_024

    package var isWrite: Bool {
        switch self {
        case .get, .list: false
        case .put, .delete: true
        }
    }

    /// Rejects what PostgreSQL could not store or index.
    package func check() throws(TenantError) {
        switch self {
        case .get(let key), .delete(let key):
            try Self.check(key)
        case .list(let prefix, let after, let limit):
            try Self.check(prefix)
            try Self.check(after ?? "")
            guard (1...TenantRow.maxPage).contains(limit) else {
                throw .invalid("limit must be from 1 to \(TenantRow.maxPage), not \(limit)")
            }
        case .put(let row):
            try Self.check(row.key)
            if NewTenantRow.hasNUL(row.data) { throw .invalid("the value contains U+0000, which cannot be stored") }
        }
    }

    private static func check(_ key: String) throws(TenantError) {
        guard key.utf8.count <= maxKeyBytes else {
            throw .invalid("a key of \(key.utf8.count) bytes is too long; the limit is \(maxKeyBytes)")
        }
        if key.utf8.contains(0) { throw .invalid("a key must not contain U+0000") }
    }
}

extension KeyedOperation {
    /// Builds the operation's SQL. Its call to `may_read` makes a tenant that has moved an error, never an empty
    /// result.
    ///
    /// - Parameter locks: Whether a read locks the rows that it returns.
    func statement(tenant: Int, locks: Bool = false) -> PostgresStatement {
        let select = "SELECT key, data FROM chard.keyed_rows WHERE chard.may_read($1) AND tenant_id = $1"
        let lock = locks ? " FOR UPDATE" : ""
        switch self {
        case .get(let key):
            return PostgresStatement("\(select) AND key = $2\(lock)", [.int(tenant), .text(key)])
        case .list(let prefix, let after, let limit):
            var values: [PostgresValue] = [.int(tenant), .int(limit)]
            var range: String
            if let after, !after.utf8.lexicographicallyPrecedes(prefix.utf8) {
                range = "key > $3"
                values.append(.text(after))
            } else {
                range = "key >= $3"
                values.append(.text(prefix))
            }
            if let end = Self.end(of: prefix) {
                range += " AND key < $4"
                values.append(.text(end))
            }
            return PostgresStatement("\(select) AND \(range) ORDER BY key LIMIT $2\(lock)", values)
        case .put(let row):
            return PostgresStatement(
                """
                INSERT INTO chard.keyed_rows (key, data) VALUES ($1, $2)
                ON CONFLICT (tenant_id, key) DO UPDATE SET data = excluded.data
                """,
                [.text(row.key), .text(row.data)]
            )
        case .delete(let key):
            return PostgresStatement(
                "DELETE FROM chard.keyed_rows WHERE tenant_id = $1 AND key = $2",
                [.int(tenant), .text(key)]
            )
        }
    }

    /// Reads the result of an operation's statement.
    static func rows(_ rows: PostgresRows) throws -> [KeyedRow] {
        try rows.map { KeyedRow(key: try $0.text(0), data: try $0.text(1)) }
    }

    /// Returns the first string that sorts after all strings with this prefix, or nil if there is none.
    private static func end(of prefix: String) -> String? {
        var scalars = prefix.unicodeScalars
        while let last = scalars.popLast() {
            // U+D800 to U+DFFF are not characters.
            let nextValue = last.value == 0xD7FF ? 0xE000 : last.value + 1
            guard let next = Unicode.Scalar(nextValue) else { continue }
            scalars.append(next)
            return String(scalars)
        }
        return nil
    }
}
