import CeleryMonitor
import CeleryWorker
import ChardAdmin
import ChardBuiltinTasks
import ChardGateway
import ChardIO
import ChardTenantStore

/// `chard check --security`.
enum CheckSecurity {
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
