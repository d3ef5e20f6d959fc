import ChardIO

/// What Chard learns about a connection after the login, and how the pool's settings are applied to it.
///
/// Behind a pooler such as PgBouncer, each transaction may run in another server process, which other clients use too.
/// So nothing may be left in the session there: statements are not prepared, and settings last for one transaction.
struct PostgresSession {
    /// Whether commits waited for a replica when this connection was opened.
    let isSynchronous: Bool
    /// Whether the connection goes through a pooler, which invents the process ID that it reports at login.
    let isPooled: Bool

    /// The first statements on a new connection. The last one may fail, because not every platform has its settings.
    static func script(for link: PostgresLink, _ options: PostgresPoolOptions) -> String {
        let isDirect = "pg_backend_pid() = \(link.serverProcess)"
        // With these, the server releases the locks of a client that is gone within seconds.
        var optionalSettings = [
            "tcp_keepalives_idle": "15", "tcp_keepalives_interval": "5", "tcp_keepalives_count": "3",
        ]
        if link.serverVersion >= 140_000 { optionalSettings["client_connection_check_interval"] = "2s" }
        return """
            BEGIN; \(setConfig(options.settings, isLocal: false)) AND \(isDirect); COMMIT;
            SELECT current_setting('synchronous_standby_names') <> '', \(isDirect);
            \(setConfig(optionalSettings.filter { options.settings[$0.key] == nil }, isLocal: false)) AND \(isDirect)
            """
    }

    /// Reads the results of `script`. Returns nil if the script failed before its last statement.
    init?(_ results: [PostgresRows]) {
        // The SELECT follows BEGIN, the settings and COMMIT.
        guard let row = results.dropFirst(3).first?.first, let isSynchronous = try? row.bool(0),
            let isDirect = try? row.bool(1)
        else { return nil }
        self.isSynchronous = isSynchronous
        isPooled = !isDirect
    }

    /// The statement that applies the settings to one transaction behind a pooler, or nil if there are none.
    static func transactionSettings(_ options: PostgresPoolOptions) -> PostgresEncodedStatement? {
        guard options.settings.keys.contains(where: { $0 != loginSetting }) else { return nil }
        return try? PostgresEncodedStatement(setConfig(options.settings, isLocal: true), [])
    }

    /// The setting that is sent at login, where the URL may override it. Poolers pass it on.
    private static let loginSetting = "application_name"

    /// A statement that applies the settings. It ends with its WHERE clause, so that a caller can add conditions.
    private static func setConfig(_ settings: [String: String], isLocal: Bool) -> String {
        let sorted = settings.sorted { $0.key < $1.key }
        return """
            SELECT set_config(name, value, \(isLocal)) \
            FROM unnest(\(arrayLiteral(sorted.map(\.key))), \(arrayLiteral(sorted.map(\.value)))) AS s (name, value) \
            WHERE name <> '\(loginSetting)'
            """
    }

    private static func arrayLiteral(_ strings: [String]) -> String {
        let literals = strings.map(Escape.postgresLiteral)
        return "ARRAY[\(literals.joined(separator: ", "))]::text[]"
    }
}
