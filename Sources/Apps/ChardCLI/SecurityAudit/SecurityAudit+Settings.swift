import CeleryWorker
import ChardAdmin
import ChardIO
import ChardWeb
import Foundation

/// The findings that follow from the settings alone, without a request to any server.
extension SecurityAudit {
    /// Reports whether each outgoing connection is encrypted.
    ///
    /// - Parameter tested: The settings whose servers the audit has reached.
    func connections(tested: Set<String>) -> [SecurityFinding] {
        configuration.connections.map { connection in
            let isLocal = !connection.hosts.isEmpty && connection.hosts.allSatisfy(HostName.isLoopback)
            return .connection(
                connection.setting,
                tls: connection.tls,
                isLocal: isLocal,
                isTested: tested.contains(connection.setting),
                isRedisBroker: configuration.broker.isRedis
            )
        }
    }

    /// The findings for the ports that Chard listens on.
    var listeners: [SecurityFinding] {
        var findings = listenerFindings
        let health = configuration.health
        if health.port != nil {
            let isLocal = HostName.isLoopback(health.address)
            findings.append(.listener("health", hasTLS: health.tls != nil, isLocal: isLocal, exposed: nil))
        }
        return findings
    }

    /// The findings for how messages and results are protected.
    var messages: [SecurityFinding] { [signing, encryption, control] + pickle + appBackend }

    private var signing: SecurityFinding {
        func note(_ text: String, fix: String) -> SecurityFinding {
            SecurityFinding(.note, "signing", text, fix: "\(fix); see docs/security/signing.md")
        }
        return switch configuration.signing?.mode {
        case nil:
            note(
                "messages are not signed, so anyone who can publish to the broker can run any task",
                fix: "set signing.key, signing.certificate and signing.trusted"
            )
        case .optional:
            note("unsigned messages are accepted", fix: "once every producer signs, set signing.mode: required")
        case .required:
            note(
                "messages must be signed, but a signed message can be replayed or given other headers",
                fix: "if every producer supports it, set signing.mode: strict"
            )
        case .strict: .ok("signing", "messages and their headers must be signed, and cannot be replayed")
        }
    }

    private var encryption: SecurityFinding {
        let settings = configuration.encryption
        guard settings.keys == nil else { return .ok("encryption", "arguments and results are stored encrypted") }
        let fix =
            settings.keyFile == nil
            ? "run chard encryption add-key, and set encryption.key_file" : "remove encryption.write: false"
        return SecurityFinding(
            .note,
            "encryption",
            "arguments and results are stored unencrypted",
            fix: "\(fix); see docs/security/encryption.md"
        )
    }

    private var control: SecurityFinding {
        guard configuration.worker.remoteControl else { return .ok("control", "remote control is off") }
        guard configuration.control.allowed == nil else { return .ok("control", "only listed commands are accepted") }
        return SecurityFinding(
            .note,
            "control",
            "every control command is accepted, including shutdown",
            fix: "list the commands that you use in control.allow; see docs/security/signing.md"
        )
    }

    /// The findings for a result backend that only the Python app uses.
    private var appBackend: [SecurityFinding] {
        guard let manifest = configuration.python?.manifest else { return [] }

        var findings: [SecurityFinding] = []
        if manifest.hasForeignBackend {
            findings.append(
                SecurityFinding(
                    .note,
                    "result_backend",
                    "the app's backend was not checked, because Chard does not connect to it",
                    fix: "check its TLS settings and permissions yourself"
                )
            )
        }
        if manifest.unpicklesResults {
            findings.append(
                SecurityFinding(
                    .problem,
                    "result_serializer",
                    "results are pickled, so anyone who can write to the backend can run any code in a client or worker",
                    fix: "set result_serializer to json"
                )
            )
        }
        return findings
    }

    /// A finding if the app accepts pickled messages.
    private var pickle: [SecurityFinding] {
        let types = configuration.python?.manifest.contentTypes ?? []
        guard types.contains(ContentType.pickle.mime) else { return [] }
        let isSigned = (configuration.signing?.mode ?? .optional) != .optional
        let sender = isSigned ? "every trusted signer" : "anyone who can publish to the broker"
        return [
            SecurityFinding(
                isSigned ? .note : .problem,
                "accept_content",
                "pickle is accepted, so \(sender) can run any code in the worker",
                fix: "send JSON or MessagePack, and remove pickle from accept_content"
            )
        ]
    }
}
