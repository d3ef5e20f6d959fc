/// What libpq is told to connect (PostgreSQL manual, §34.1.2).
struct PostgresLoginSettings {
    let url: PostgresURL
    let options: PostgresPoolOptions

    /// - Parameter addresses: What the host's name stands for; empty for a unix socket.
    func list(addresses: [String]) -> [(name: String, value: String)] {
        PostgresURL.disablePasswordPrompt
        var list = [("port", "\(url.port)"), ("client_encoding", "UTF8")]
        // As a parameter of its own it would win over the same among the settings.
        list.append(("application_name", url.applicationName ?? options.settings["application_name"] ?? "chard"))
        if addresses.isEmpty {
            list.append(("host", url.host))
        } else {
            // One host for each address: libpq tries them in turn, and checks certificates against the name.
            list.append(("host", addresses.map { _ in url.host }.joined(separator: ",")))
            list.append(("hostaddr", addresses.joined(separator: ",")))
        }
        let optional = [
            ("user", url.user), ("password", url.password), ("dbname", url.database), ("sslmode", url.chosenSSLMode?.rawValue),
            ("sslrootcert", url.sslRootCertificate), ("sslcert", url.sslCertificate), ("sslkey", url.sslKey),
        ]
        for (name, value) in optional {
            if let value { list.append((name, value)) }
        }
        // Kerberos would wait for its own servers.
        if PostgresURL.variable("PGGSSENCMODE") == nil { list.append(("gssencmode", "disable")) }
        list += [("keepalives_idle", "15"), ("keepalives_interval", "5"), ("keepalives_count", "3")]
        list.append(("tcp_user_timeout", "20000"))
        let given = url.parameters
        return list.filter { given[$0.0] == nil } + given.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }
}
