import ChardIO

extension ConfigKeys {
    /// The `tls` block of the monitor, the gateway and the health port.
    package enum ServerTLS {
        package static let block = ConfigKey(
            "tls",
            "TLS settings for this server. They override the top-level `tls` block key by key.",
            isScalar: false
        )
        static let enabled = ConfigKey(
            "enabled",
            "Whether to serve HTTPS. Default: true if this block or the top-level one has a certificate."
        )
        static let certificate = ConfigKey(
            "certificate",
            "PEM file with the server's certificate chain. It is reloaded when it changes. Requires `key`."
        )
        static let authority = ConfigKey("ca", "PEM file with the CA certificates that sign client certificates.")
        static let requireClientCertificate = ConfigKey(
            "require_client_certificate",
            "Whether to accept only clients with a certificate from `ca`. Default: false."
        )
        static let all = [enabled, certificate, TLS.key, authority, requireClientCertificate, TLS.minVersion]
    }
}

extension SettingsReader {
    /// Reads this section's `tls` block for a server, on top of the shared one. Returns nil for plain HTTP.
    ///
    /// The files are not opened here, because machines that do not run the server read the same settings.
    ///
    /// - Parameter former: The files from the keys `tls_certificate` and `tls_key`.
    package func serverTLS(former: (certificate: String, key: String)? = nil) -> TLSSettings? {
        let keys = ConfigKeys.ServerTLS.self
        let key = ConfigKeys.TLS.key
        let reader = section(keys.block, known: keys.all)
        var tls = context.tls
        if let former {
            tls.certificatePath = former.certificate
            tls.keyPath = former.key
        }
        let isEnabled = reader.flag(keys.enabled)

        let certificatePath = reader.keyFilePath(keys.certificate)?.text
        let keyPath = reader.keyFilePath(key)?.text
        if reader.setsAny([keys.certificate, key]) {
            tls.certificatePath = certificatePath
            tls.keyPath = keyPath
            if former != nil { reader.problem("cannot be combined with tls_certificate", keys.certificate) }
            if keyPath == nil, certificatePath != nil { reader.problem("needs key as well", keys.certificate) }
            if keyPath != nil, certificatePath == nil { reader.problem("needs certificate as well", key) }
        }

        let authority = reader.keyFilePath(keys.authority)?.text
        if reader.has(keys.authority) { tls.authorityPath = authority == "system" ? nil : authority }
        let version = reader.choice(ConfigKeys.TLS.minVersion, of: TLSSettings.Version.self)
        tls.minimumVersion = version ?? tls.minimumVersion
        let requiresClientCertificate = reader.flag(keys.requireClientCertificate)
        tls.requiresClientCertificate = requiresClientCertificate ?? tls.requiresClientCertificate

        if isEnabled == false {
            if requiresClientCertificate == true {
                reader.problem("cannot be true with enabled: false", keys.requireClientCertificate)
            }
            return nil
        }
        guard tls.certificatePath != nil else {
            let isWanted = isEnabled == true || tls.requiresClientCertificate || authority != nil || version != nil
            if isWanted, keyPath == nil {
                reader.problem("is missing; set it and key, or set enabled: false for plain HTTP", keys.certificate)
            }
            return nil
        }

        if tls.requiresClientCertificate {
            if tls.authorityPath == nil {
                reader.problem("must name the CA that signs client certificates, which are required", keys.authority)
            }
        } else {
            if authority != nil, requiresClientCertificate == nil {
                reader.problem("only verifies clients; set require_client_certificate: true", keys.authority)
            }
            tls.authorityPath = nil
        }
        return tls
    }
}
