import CeleryWorker
import ChardAdmin
import ChardPostgres

/// `chard check --security`: lists what is unencrypted, unauthenticated or over-privileged. It changes nothing, and
/// contacts only the configured servers.
struct SecurityAudit {
    /// How long the audit waits for a server's reply.
    static let timeout = Duration.seconds(5)

    let configuration: WorkerConfiguration

    /// The findings for the monitor's and the gateway's ports, which the caller adds.
    var listenerFindings: [SecurityFinding] = []
    /// The TLS keys of the monitor and the gateway.
    var listenerKeyPaths: [String] = []
    /// The vector stores' API keys. The settings file counts as secret if it contains one of them.
    var apiKeys: [String] = []
    /// The tenants' PostgreSQL servers.
    var databases: [(setting: String, url: PostgresURL)] = []

    init(_ configuration: WorkerConfiguration) { self.configuration = configuration }

    /// Runs all checks, one server at a time.
    func findings() async -> [SecurityFinding] {
        var serverFindings = await broker()
        serverFindings += await management()
        serverFindings += await redis()
        serverFindings += await postgres()
        serverFindings += await consul()

        var findings = connections(tested: SecurityFinding.reachedSettings(in: serverFindings))
        findings += listeners + messages + files + serverFindings

        // Several URLs of one setting often give the same finding.
        var seen: Set<SecurityFinding> = []
        return findings.filter { seen.insert($0).inserted }
    }
}
