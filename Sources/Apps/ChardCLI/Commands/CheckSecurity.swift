import CeleryMonitor
import CeleryWorker
import ChardAdmin
import ChardBuiltinTasks
import ChardGateway
import ChardIO
import ChardTenantStore

/// `chard check --security`: audits the settings and servers, and prints the findings.
enum CheckSecurity {
    /// Runs the audit, including the listeners and stores that only this module knows.
    static func findings(_ configuration: WorkerConfiguration) async -> [SecurityFinding] {
        let monitor = configuration.section(MonitorSettings.self)
        let gateway = configuration.section(GatewaySettings.self)
        var audit = SecurityAudit(configuration)
        audit.listenerFindings = monitor.securityFindings + gateway.securityFindings
        audit.listenerKeyPaths = [monitor.tls, gateway.tls].compactMap { $0?.keyPath }
        audit.apiKeys = configuration.section(VectorSettings.self).stores.compactMap(\.apiKey)
        for server in configuration.section(ShardSettings.self).layout?.servers ?? [] {
            audit.databases += ([server.url] + server.replicas).map { ("shards.servers.\(server.name)", $0) }
        }
        return await audit.findings()
    }

    /// Prints the findings, with the problems last so that they stay on the screen.
    static func show(_ findings: [SecurityFinding], asJSON: Bool) {
        if asJSON {
            var table = TextTable("state", "what", "finding", "fix")
            for finding in findings {
                table.add(finding.level.rawValue, finding.subject, finding.text, finding.fix)
            }
            return table.value.printAsJSON()
        }

        var table = TextTable("state", "what", "finding")
        for level in [SettingsCheck.Level.ok, .note, .problem] {
            for finding in findings where finding.level == level {
                table.add(level == .problem ? "PROBLEM" : level.rawValue, finding.subject, finding.text)
                if !finding.fix.isEmpty { table.add("", "", "Fix: \(finding.fix)") }
            }
        }
        table.show()
    }
}
