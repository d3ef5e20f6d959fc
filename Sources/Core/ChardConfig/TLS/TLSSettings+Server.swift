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
        let reader = section(ConfigKeys.ServerTLS.block, known: ConfigKeys.ServerTLS.all)
        return ServerTLSBlock(reading: reader, formerFiles: former).validatedSettings()
    }
}

/// A server's `tls` block. The optional properties are nil unless the block itself sets them.
private struct ServerTLSBlock {
    private typealias Keys = ConfigKeys.ServerTLS

    /// The meaning of `enabled`.
    private enum Mode {
        case enabled
        case disabled
        /// The key is not set, so the server uses TLS if it has a certificate.
        case automatic
    }

    private let reader: SettingsReader
    /// The block's values on top of the inherited ones.
    private var settings: TLSSettings
    private var mode = Mode.automatic
    private var keyPath: String?
    private var authority: String?
    private var minimumVersion: TLSSettings.Version?
    private var requiresClientCertificate: Bool?

    init(reading reader: SettingsReader, formerFiles: (certificate: String, key: String)?) {
        self.reader = reader
        settings = reader.context.tls
        if let formerFiles {
            settings.certificatePath = formerFiles.certificate
            settings.keyPath = formerFiles.key
        }
        if let isEnabled = reader.flag(Keys.enabled) { mode = isEnabled ? .enabled : .disabled }
        readCertificateAndKey(hasFormerFiles: formerFiles != nil)

        authority = reader.keyFilePath(Keys.authority)?.text
        if reader.has(Keys.authority) { settings.authorityPath = authority == "system" ? nil : authority }

        minimumVersion = reader.choice(ConfigKeys.TLS.minVersion, of: TLSSettings.Version.self)
        if let minimumVersion { settings.minimumVersion = minimumVersion }

        requiresClientCertificate = reader.flag(Keys.requireClientCertificate)
        if let requiresClientCertificate { settings.requiresClientCertificate = requiresClientCertificate }
    }

    /// Reads the certificate and its key, which replace the inherited ones only as a pair.
    private mutating func readCertificateAndKey(hasFormerFiles: Bool) {
        let key = ConfigKeys.TLS.key
        let certificatePath = reader.keyFilePath(Keys.certificate)?.text
        keyPath = reader.keyFilePath(key)?.text
        guard reader.setsAny([Keys.certificate, key]) else { return }

        settings.certificatePath = certificatePath
        settings.keyPath = keyPath
        if hasFormerFiles { reader.problem("cannot be combined with tls_certificate", Keys.certificate) }
        if keyPath == nil, certificatePath != nil { reader.problem("needs key as well", Keys.certificate) }
        if keyPath != nil, certificatePath == nil { reader.problem("needs certificate as well", key) }
    }

    /// Reports the keys that contradict each other, and returns the settings. Returns nil for plain HTTP.
    func validatedSettings() -> TLSSettings? {
        guard mode != .disabled else {
            if let requiresClientCertificate, requiresClientCertificate {
                reader.problem("cannot be true with enabled: false", Keys.requireClientCertificate)
            }
            return nil
        }
        guard settings.certificatePath != nil else {
            // A key without a certificate has already been reported.
            if asksForTLS, keyPath == nil {
                reader.problem("is missing; set it and key, or set enabled: false for plain HTTP", Keys.certificate)
            }
            return nil
        }

        checkClientVerification()
        var settings = settings
        if !settings.requiresClientCertificate { settings.authorityPath = nil }
        return settings
    }

    /// Whether something is set that makes sense only with TLS.
    private var asksForTLS: Bool {
        mode == .enabled || settings.requiresClientCertificate || authority != nil || minimumVersion != nil
    }

    /// Checks that `ca` and `require_client_certificate` are used together.
    private func checkClientVerification() {
        if settings.requiresClientCertificate {
            guard settings.authorityPath == nil else { return }
            reader.problem("must name the CA that signs client certificates, which are required", Keys.authority)
        } else if authority != nil, requiresClientCertificate == nil {
            reader.problem("only verifies clients; set require_client_certificate: true", Keys.authority)
        }
    }
}
