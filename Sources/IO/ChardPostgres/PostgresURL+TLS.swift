import CChardLibpq
import ChardIO
import Glibc

extension PostgresURL {
    /// The mode that libpq takes from the environment.
    static var environmentSSLMode: PostgresSSLMode? {
        if let text = variable("PGSSLMODE") { return PostgresSSLMode(rawValue: text) }
        return variable("PGREQUIRESSL")?.first == "1" ? .require : nil
    }

    /// Without a hook, libpq lets OpenSSL ask at the terminal for the password of a key if `sslpassword` is not set.
    static let disablePasswordPrompt: Void = PQsetSSLKeyPassHook_OpenSSL {
        PQdefaultSSLKeyPassHook_OpenSSL($0, $1, $2)
    }

    /// An environment variable, or nil if it is unset or empty.
    static func variable(_ name: String) -> String? {
        guard let pointer = getenv(name) else { return nil }
        let value = String(cString: pointer)
        return value.isEmpty ? nil : value
    }

    /// Takes whatever the URL does not set itself from a `tls` block. Without `sslmode`, the block turns TLS on.
    package mutating func use(_ tls: TLSSettings) {
        guard !isUnixSocket else { return }
        if chosenSSLMode == nil { sslMode = PostgresSSLMode(tls) }
        guard sslMode != .disable else { return }

        if sslRootCertificate == nil { sslRootCertificate = rootCertificate(from: tls) }
        if sslCertificate == nil, let certificate = tls.certificatePath {
            sslCertificate = certificate
            sslKey = sslKey ?? tls.keyPath ?? certificate
        }
        if tls.minimumVersion == .v1_3, parameters[Self.minimumVersionParameter] == nil {
            parameters[Self.minimumVersionParameter] = "TLSv1.3"
        }
    }

    /// The CA file for this URL's mode, or nil if the server is not to be verified.
    ///
    /// With a CA file, libpq verifies in every mode. `prefer` would fall back to clear text if that failed.
    private func rootCertificate(from tls: TLSSettings) -> String? {
        let configuredFile = tls.authorityPath ?? Self.variable("PGSSLROOTCERT")
        if sslMode.isVerified { return configuredFile ?? TLSSettings.environmentBundle ?? TLSSettings.systemBundle }
        if sslMode == .require, tls.verifiesPeer { return configuredFile }
        return nil
    }

    /// What the connection guarantees, or nil if it may be unencrypted.
    package var tls: TLSSettings? {
        guard sslMode.isEncrypted, !isUnixSocket else { return nil }
        let authority = sslRootCertificate ?? Self.variable("PGSSLROOTCERT")
        let isSystemAuthority = [TLSSettings.systemBundle, "system"].contains(authority ?? "")
        // With `require`, libpq verifies only if the CA file exists.
        let hasAuthorityFile = authority.map { access($0, F_OK) == 0 } ?? false
        var settings = TLSSettings(
            authorityPath: isSystemAuthority ? nil : authority,
            certificatePath: sslCertificate ?? Self.variable("PGSSLCERT"),
            keyPath: sslKey ?? Self.variable("PGSSLKEY"),
            verifiesPeer: sslMode.isVerified || hasAuthorityFile,
            verifiesHostname: sslMode == .verifyFull
        )
        if parameters[Self.minimumVersionParameter] == "TLSv1.3" { settings.minimumVersion = .v1_3 }
        return settings
    }

    /// The name of libpq's parameter for the lowest TLS version.
    private static let minimumVersionParameter = "ssl_min_protocol_version"
}

extension PostgresSSLMode {
    /// The mode that encrypts, and verifies as much as the settings ask for.
    fileprivate init(_ tls: TLSSettings) {
        if !tls.verifiesPeer {
            self = .require
        } else {
            self = tls.verifiesHostname ? .verifyFull : .verifyCA
        }
    }

    var isVerified: Bool { self == .verifyCA || self == .verifyFull }
    var isEncrypted: Bool { self == .require || isVerified }
}
