import CeleryWorker
import ChardAlerts
import ChardPostgres
import Logging
import ProcessEngine

extension Dependency {
    /// The permissions that workers need in a PostgreSQL database.
    package struct Access: Sendable {
        /// A `LIKE` pattern for tables of the schema `chard`.
        var tables: String
        var privileges: [String]
        /// A role that the schema's owner must be a member of. Another user may be the monitor's own, and not need it.
        var role: String
        /// Whether a read-only server is a problem.
        var writes: Bool

        package init(tables: String, privileges: [String], role: String = "", writes: Bool = true) {
            self.tables = tables
            self.privileges = privileges
            self.role = role
            self.writes = writes
        }

        /// Access that needs only a connection. It suits a read-only monitor, which may have a user or a replica of its
        /// own.
        package static let connect = Access(tables: "", privileges: [], writes: false)
    }

    /// The database of durable processes.
    static func processDatabase(_ monitor: Monitor) -> Dependency? {
        guard let url = monitor.celery.configuration.section(ProcessSettings.self).url else { return nil }
        let access = Access(tables: "process%", privileges: ["SELECT", "INSERT", "UPDATE", "DELETE"])
        return postgres(
            .processes,
            "Process database",
            subject: "The process database",
            pool(url),
            setting: "processes.url",
            monitor.settings.isReadOnly ? .connect : access
        )
    }

    /// Makes a pool for checks only, so that slow pages do not look like a failing server.
    package static func pool(_ url: PostgresURL) -> PostgresPool {
        let limit = DependencyWatch.callTimeout
        let options = PostgresPoolOptions(
            size: 1,
            acquireTimeout: limit,
            connectTimeout: limit,
            statementTimeout: limit,
            settings: ["application_name": "chard monitor"]
        )
        return PostgresPool(url, options: options, logger: Logger(label: "checks") { _ in SwiftLogNoOpLogHandler() })
    }

    /// A PostgreSQL database: whether it responds, accepts writes, and grants `access`.
    ///
    /// - Parameters:
    ///   - subject: How a sentence names the database, such as "The process database".
    ///   - setting: The setting that has the database's URL.
    package static func postgres(
        _ id: ID,
        _ name: String,
        subject: String,
        _ pool: PostgresPool,
        setting: String,
        _ access: Access
    ) -> Dependency {
        let server = Server(
            address: pool.url.endpoint,
            subject: subject,
            advice: "Check that PostgreSQL is running and that \(setting) is correct."
        )
        return Dependency(id, name, server: server) {
            let row: PostgresRow
            do throws(PostgresError) {
                let privileges = access.privileges.joined(separator: ",")
                row = try await pool.query(statement, [.text(access.tables), .text(privileges), .text(access.role)])[0]
            } catch {
                // libpq gives no SQLSTATE for a rejected login.
                let rejections = ["authentication failed", "permission denied", "not permitted", "pg_hba.conf"]
                guard rejections.contains(where: { error.message.contains($0) }) else { throw error }
                let advice = "Check the user and password in \(setting). \(DependencyCondition.reason(error))"
                return .failing("access denied", "\(subject) denies access.", advice: advice)
            }

            if access.writes, try row.bool(1) {
                let advice = "Set \(setting) to the primary, or promote this server."
                return .failing("read-only", "\(subject) is read-only.", advice: advice)
            }
            guard let grant = try row.nullableText(2) else { return .ok() }
            let advice = "Run GRANT \(grant) TO \(try row.text(0)), and see docs/security/permissions.md."
            return .failing("access denied", "\(subject) denies access.", advice: advice)
        }
    }

    /// Selects the user, whether the server is read-only, and the first missing grant. It reads only the catalog.
    private static let statement = """
        SELECT quote_ident(current_user), pg_is_in_recovery() OR current_setting('transaction_read_only')::bool,
          coalesce(
            (SELECT min(CASE
                WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN 'USAGE ON SCHEMA chard'
                WHEN NOT has_table_privilege(c.oid, p) THEN replace($2, ',', ', ') || ' ON chard.' || c.relname
              END)
              FROM pg_namespace n JOIN pg_class c ON c.relnamespace = n.oid, unnest(string_to_array($2, ',')) p
              WHERE n.nspname = 'chard' AND c.relkind = 'r' AND c.relname LIKE $1::text),
            (SELECT r.rolname::text FROM pg_roles r, pg_namespace n
              WHERE r.rolname = $3::text AND NOT pg_has_role(r.oid, 'MEMBER')
                AND n.nspname = 'chard' AND pg_has_role(n.nspowner, 'USAGE'))
          )
        """
}
