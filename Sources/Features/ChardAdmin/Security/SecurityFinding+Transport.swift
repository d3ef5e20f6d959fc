import ChardIO

/// Findings about connections, listeners and files with secrets.
extension SecurityFinding {
    /// The finding about an outgoing connection.
    ///
    /// - Parameters:
    ///   - tls: The connection's TLS settings, or nil if it may be in clear text.
    ///   - isLocal: Whether the connection uses only loopback or a Unix socket.
    ///   - isTested: Whether the audit has connected to its servers.
    ///   - isRedisBroker: Whether the broker is Redis, which needs other advice than RabbitMQ.
    package static func connection(
        _ setting: String,
        tls: TLSSettings?,
        isLocal: Bool,
        isTested: Bool,
        isRedisBroker: Bool = false
    ) -> Self {
        let level: SettingsCheck.Level = isLocal ? .note : .problem
        guard let tls else {
            // libpq's default mode uses TLS if the server offers it.
            let isPostgres = ["processes", "relay", "shards"].contains(setting.prefix { $0 != "." })
            let advice = tlsAdvice(for: setting, isRedisBroker: isRedisBroker)
            let problem = isPostgres ? "the connection does not require encryption" : "the connection is not encrypted"
            return Self(
                level,
                setting,
                isLocal ? problem + ", but it stays on this machine" : problem,
                fix: "enable TLS on the server, and \(advice); see docs/security/tls.md"
            )
        }
        guard tls.verifiesPeer else {
            return Self(
                level,
                setting,
                "the server's certificate is not verified, so anyone on the network can impersonate the server",
                fix: "set tls.ca, and remove verify: false, ssl_cert_reqs or sslmode; see docs/security/tls.md"
            )
        }
        guard tls.verifiesHostname else {
            return Self(
                level,
                setting,
                "the server's name is not verified, so any certificate from the same CA is accepted",
                fix: "remove verify_hostname: false, ssl_check_hostname or sslmode=verify-ca; see docs/security/tls.md"
            )
        }

        let suffix = tls.certificatePath == nil ? "" : " with a client certificate"
        guard !isTested else { return .ok(setting, "verified TLS\(suffix)") }
        return .ok(setting, "the settings require TLS\(suffix), but no connection was made to test it")
    }

    /// How to make the connection of a setting use TLS.
    private static func tlsAdvice(for setting: String, isRedisBroker: Bool) -> String {
        let parts = setting.split(separator: ".")
        return switch parts.first {
        case "monitor" where parts.last == "email": "use smtps:// or STARTTLS"
        case "broker": isRedisBroker ? "use rediss://, or sentinel:// with ssl=true" : "use an amqps:// URL"
        case "result_backend", "state": "use rediss://, rediss+cluster:// or sentinel:// with ssl=true"
        case "processes", "relay", "shards": "add ?sslmode=verify-full to the URL"
        case "vectors": "use chroma+https:// or qdrant+https://"
        default: "use an https:// URL"
        }
    }

    /// The finding about one of Chard's own HTTP servers.
    ///
    /// - Parameter exposed: What clear text reveals, or nil if that is nothing secret.
    package static func listener(_ setting: String, hasTLS: Bool, isLocal: Bool, exposed: String?) -> Self {
        if hasTLS { return .ok(setting, "serves HTTPS") }
        if isLocal { return .ok(setting, "listens only on this machine") }
        return Self(
            exposed == nil ? .note : .problem,
            setting,
            "serves plain HTTP to the network" + (exposed.map { ", which exposes \($0)" } ?? ""),
            fix: "set \(setting).tls.certificate and \(setting).tls.key; see docs/security/certificates.md"
        )
    }

    /// The finding about who can read and write a file that holds a secret. There is none if only its owner and group
    /// can.
    package static func secretFile(_ path: String, holding secret: String, mode: Int) -> [Self] {
        let isWritableByOthers = mode & 0o002 != 0
        let isReadableByOthers = mode & 0o004 != 0
        if isWritableByOthers {
            return [Self(.problem, path, "every user of this machine can replace \(secret)", fix: "chmod o-rw \(path)")]
        }
        guard isReadableByOthers else { return [] }

        // Docker mounts secrets like this, in a container that normally has one user.
        if path.hasPrefix("/run/secrets/") {
            return [
                Self(.note, path, "every user of this container can read \(secret)", fix: "mount it with mode 0400")
            ]
        }
        return [
            Self(
                .problem,
                path,
                "every user of this machine can read \(secret)",
                fix: "chmod o-r \(path), or mount it with mode 0440"
            )
        ]
    }
}
