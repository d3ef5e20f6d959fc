/// One SQL statement and its parameters `$1`, `$2`, ….
package struct PostgresStatement: Sendable, Hashable {
    package var sql: String
    package var parameters: [PostgresValue]
    /// A prepared statement keeps the types of its parameters, even after a migration has changed its columns.
    package var mayBePrepared = true

    package init(_ sql: String, _ parameters: [PostgresValue] = []) {
        self.sql = sql
        self.parameters = parameters
    }
}

extension PostgresStatement {
    /// Makes its transaction wait until the synchronous replicas have all earlier commits.
    ///
    /// A restarted primary shows commits that no replica has confirmed. A retry that finds its work done writes nothing,
    /// and PostgreSQL waits only for transactions that write to the log.
    package static let waitForReplicas: PostgresStatement = """
        SELECT pg_logical_emit_message(true, 'chard', '') WHERE current_setting('synchronous_standby_names') <> ''
        """
}

extension PostgresStatement: ExpressibleByStringLiteral {
    package init(stringLiteral sql: String) { self.init(sql) }
}
