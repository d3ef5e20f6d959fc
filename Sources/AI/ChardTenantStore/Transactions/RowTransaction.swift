/// An open transaction for one tenant. After an error, it can only be rolled back.
package protocol RowTransaction: Sendable {
    /// In a transaction that writes, a read locks its rows. `get` also locks a key that has no row.
    func run(_ operation: KeyedOperation) async throws -> [KeyedRow]

    func run(_ statement: AppStatement) async throws -> SQLRows
}

extension TenantError {
    /// For a write in a transaction without a name.
    package static var readOnly: TenantError {
        .invalid(#"a transaction without a name cannot write; name it, as in transaction("pay") { … }"#)
    }
}
