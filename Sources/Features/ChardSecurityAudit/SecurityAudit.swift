import CeleryWorker

/// `chard check --security`: lists what is unencrypted, unauthenticated or over-privileged. It changes nothing, and
/// contacts only the configured servers.
struct SecurityAudit {
    static let timeout = Duration.seconds(5)

    let configuration: WorkerConfiguration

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

    /// Prints the findings, with the problems last so that they stay on the screen.
    static func show(_ findings: [SecurityFinding], asJSON: Bool) {
        var table = TextTable("state", "what", "finding", "fix")
        if asJSON {
            for one in findings { table.add(one.level.rawValue, one.subject, one.text, one.fix) }
            return table.value.printAsJSON()
        }
        table = TextTable("state", "what", "finding")
        for level in [SettingsCheck.Level.ok, .note, .problem] {
            for one in findings where one.level == level {
                table.add(level == .problem ? "PROBLEM" : level.rawValue, one.subject, one.text)
                if !one.fix.isEmpty { table.add("", "", "Fix: \(one.fix)") }
            }
        }
        table.show()
    }
}
