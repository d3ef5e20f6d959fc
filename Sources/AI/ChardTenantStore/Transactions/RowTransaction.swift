/// An open transaction for one tenant. After an error, it can only be rolled back.
package protocol RowTransaction: Sendable {
    /// Reads or writes keyed rows. In a transaction that writes, a read locks its rows, and `get` also locks a key that
    /// has no row.
    func run(_ operation: KeyedOperation) async throws -> [KeyedRow]

    /// Runs one of the app's SQL statements.
    func run(_ statement: AppStatement) async throws -> SQLRows
}

extension TenantError {
    /// The error for a write in a transaction without a name.
    package static var readOnly: TenantError {
        .invalid(#"a transaction without a name cannot write; name it, as in transaction("pay") { … }"#)
    }
}
