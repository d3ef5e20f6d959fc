import CeleryWorker
import ChardAdmin
import ChardPostgres

/// `chard check --security`: lists what is unencrypted, unauthenticated or over-privileged. It changes nothing, and
/// contacts only the configured servers.
struct SecurityAudit {
    static let timeout = Duration.seconds(5)

    let configuration: WorkerConfiguration

    // The caller adds what is configured in the sections of higher layers.
    var listenerFindings: [SecurityFinding] = []
    var listenerKeyPaths: [String] = []
    /// The settings file counts as secret if it contains one of these.
    var apiKeys: [String] = []
    var databases: [(setting: String, url: PostgresURL)] = []

    init(_ configuration: WorkerConfiguration) { self.configuration = configuration }

    func findings() async -> [SecurityFinding] {
        var servers = await broker()
        servers += await management()
        servers += await redis()
        servers += await postgres()
        servers += await consul()
        var findings = connections(tested: SecurityFinding.reachedSettings(in: servers))
        findings += listeners + messages + files + servers
        // Several URLs of one setting often give the same finding.
        var seen: Set<SecurityFinding> = []
        return findings.filter { seen.insert($0).inserted }
    }
}
