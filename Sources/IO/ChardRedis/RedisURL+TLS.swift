import ChardIO

/// The parameters about TLS, named and read as by redis-py (`SSLConnection` and `to_bool` in `redis/connection.py`) and
/// Celery (`_params_from_url` in `celery/backends/redis.py`).
///
/// A scheme that begins with `rediss` enables TLS, and so does `ssl=true`, which sentinels need because their scheme
/// has no such form. Celery requires `ssl_cert_reqs`; here, as in redis-py, the server is verified by default.
extension RedisURL {
    /// Removes these parameters from a query.
    ///
    /// - Returns: Nil when the URL does not ask for TLS.
    static func takeTLS(
        from query: inout [(name: String, value: String)],
        of text: String,
        _ defaults: TLSSettings
    ) throws(ConnectionURLError) -> TLSSettings? {
        var settings = defaults
        // Another certificate does not match the default key.
        if query.contains(where: { ["ssl_certfile", "ssl_keyfile"].contains($0.name) }) {
            settings.certificatePath = nil
            settings.keyPath = nil
        }
        // `ssl_cert_reqs=required` turns both checks back on.
        if !defaults.verifiesPeer, query.contains(where: { $0.name == "ssl_cert_reqs" }) {
            settings.verifiesHostname = true
        }
        var isWanted = text.lowercased().hasPrefix("rediss")
        var given: [String] = []
        var others: [(name: String, value: String)] = []
        for (name, value) in query {
            switch name {
            case "ssl": isWanted = isWanted || isTrue(value)
            case "ssl_cert_reqs": settings.verifiesPeer = try verifiesPeer(value, of: text)
            case "ssl_ca_certs": settings.authorityPath = value.isEmpty ? nil : value
            case "ssl_ca_data": settings.authorityText = value.isEmpty ? nil : value
            case "ssl_certfile": settings.certificatePath = value.isEmpty ? nil : value
            case "ssl_keyfile": settings.keyPath = value.isEmpty ? nil : value
            case "ssl_check_hostname": settings.verifiesHostname = isTrue(value)
            case "ssl_min_version": settings.minimumVersion = try version(value, of: text)
            case _ where name.lowercased().hasPrefix("ssl") || name.lowercased().hasPrefix("tls"):
                throw ConnectionURLError(
                    url: text,
                    reason: "\(name) is not supported; use the settings of the tls block"
                )
            default: others.append((name, value))
            }
            if name.hasPrefix("ssl_") { given.append(name) }
        }
        query = others
        guard isWanted else {
            // As in Celery, certificates in a URL without TLS are a mistake.
            guard let name = given.first else { return nil }
            throw ConnectionURLError(
                url: text,
                reason: "\(name) needs TLS; start the URL with rediss instead of redis, or add ssl=true to sentinel://"
            )
        }
        guard settings.keyPath == nil || settings.certificatePath != nil else {
            throw ConnectionURLError(url: text, reason: "ssl_keyfile needs ssl_certfile as well")
        }
        return settings
    }

    static func isTrue(_ value: String) -> Bool { !["0", "F", "FALSE", "N", "NO"].contains(value.uppercased()) }

    /// As in a `tls` block, or as Python numbers it.
    private static func version(_ value: String, of text: String) throws(ConnectionURLError) -> TLSSettings.Version {
        if let version = TLSSettings.Version.allCases.first(where: { [$0.rawValue, "\($0.number)"].contains(value) }) {
            return version
        }
        throw ConnectionURLError(url: text, reason: "ssl_min_version must be 1.2 or 1.3")
    }

    /// To a client, Python's `CERT_OPTIONAL` means the same as `CERT_REQUIRED`.
    private static func verifiesPeer(_ value: String, of text: String) throws(ConnectionURLError) -> Bool {
        switch value.lowercased() {
        case "required", "cert_required", "optional", "cert_optional": return true
        case "none", "cert_none": return false
        default:
            throw ConnectionURLError(url: text, reason: "ssl_cert_reqs must be required, optional or none")
        }
    }
}
