/// A column that may contain ciphertexts, for `chard encryption reencrypt`.
package struct EncryptedColumn: Sendable {
    package let table: String
    package let name: String
    /// The column's SQL type.
    package let type: String

    package static let all = [
        EncryptedColumn(table: "chard.processes", name: "state", type: "json"),
        EncryptedColumn(table: "chard.processes", name: "callers", type: "json"),
        EncryptedColumn(table: "chard.processes", name: "reason", type: "text"),
        EncryptedColumn(table: "chard.process_events", name: "events", type: "json"),
        EncryptedColumn(table: "chard.process_messages", name: "message", type: "json"),
        EncryptedColumn(table: "chard.process_requests", name: "request", type: "json"),
        EncryptedColumn(table: "chard.process_artifacts", name: "value", type: "bytea"),
    ]
}
