import CeleryWorker
import ChardAdmin
import ChardOutbox
import ChardPostgres
import ProcessEngine

/// Asks each PostgreSQL server about the configured role.
extension SecurityAudit {
    /// Returns the role's name, whether it is a superuser, its other excessive privileges, and whether the server has
    /// version 16 or later. A role has the attributes of every role that it can switch to.
    private static let roleQuery = """
        SELECT session_user::text, bool_or(rolsuper), concat_ws(', ',
          CASE WHEN bool_or(rolcreaterole) THEN 'CREATEROLE' END,
          CASE WHEN bool_or(rolreplication) THEN 'REPLICATION' END,
          CASE WHEN bool_or(rolbypassrls) THEN 'BYPASSRLS' END,
          string_agg(rolname::text, ', ' ORDER BY rolname) FILTER (WHERE rolname IN ('pg_execute_server_program',
            'pg_read_server_files', 'pg_write_server_files', 'pg_read_all_data', 'pg_write_all_data'))),
          current_setting('server_version_num')::int >= 160000
        FROM pg_roles WHERE pg_has_role(session_user, oid, 'MEMBER')
        """

    /// Every configured database, with the setting that names it.
    var postgresURLs: [(setting: String, url: PostgresURL)] {
        var urls: [(setting: String, url: PostgresURL)] = []
        if let url = configuration.section(ProcessSettings.self).url { urls.append(("processes", url)) }
        if let url = configuration.section(RelaySettings.self).url { urls.append(("relay", url)) }
        return urls + databases
    }

    /// Checks each database's role for excessive privileges, and for a login without authentication.
    func postgres() async -> [SecurityFinding] {
        var findings: [SecurityFinding] = []
        for (setting, url) in postgresURLs {
            let pool = PostgresPool(url, logger: CeleryLogHandler.logger(level: .critical))
            do {
                let row = try await pool.query(Self.roleQuery)[0]
                let name = try row.text(0)
                findings.append(
                    Self.roleFinding(name, of: setting, isSuperuser: try row.bool(1), excess: try row.text(2))
                )

                // From version 16, `system_user` is NULL if the server did not authenticate the client.
                let hasSystemUser = try row.bool(3)
                if hasSystemUser, try await pool.query("SELECT system_user IS NULL")[0].bool(0) {
                    findings.append(Self.trustFinding(name, of: setting, url: url))
                }
            } catch {
                findings.append(.unchecked(setting, error))
            }
            await pool.close()
        }
        return findings
    }

    private static func trustFinding(_ name: String, of setting: String, url: PostgresURL) -> SecurityFinding {
        SecurityFinding(
            url.isUnixSocket ? .note : .problem,
            setting,
            "PostgreSQL accepts the role \(name) without authentication",
            fix: "replace trust with scram-sha-256 or cert in pg_hba.conf"
        )
    }

    private static func roleFinding(
        _ name: String,
        of setting: String,
        isSuperuser: Bool,
        excess: String
    ) -> SecurityFinding {
        guard isSuperuser || !excess.isEmpty else {
            return .ok(setting, "role \(name) has no administrative privileges")
        }
        let text = isSuperuser ? "is a superuser, who can run programs on the server" : "has \(excess)"
        return SecurityFinding(
            .problem,
            setting,
            "role \(name) \(text)",
            fix: "use a role that only owns its database; see docs/security/permissions.md"
        )
    }
}
