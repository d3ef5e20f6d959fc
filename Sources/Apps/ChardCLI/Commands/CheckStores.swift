import CeleryMonitor
import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardBuiltinTasks
import ChardMonitorModel
import ChardPostgres
import ChardTenantStore

/// The part of `chard check` for shards, vector stores and model servers. It uses the monitor's checks.
enum CheckStores {
    private static let timeout = Duration.seconds(10)

    /// Checks all servers concurrently, and reports them in order.
    static func findings(_ configuration: WorkerConfiguration) async -> [SettingsCheck.Finding] {
        let writes = !configuration.section(MonitorSettings.self).isReadOnly
        let servers = MonitoredDependencies.stores(configuration, writes: writes)

        let discover = configuration.consul.discover
        let discovered = Set(
            discover.shards.keys.map { shardID($0) } + discover.vectors.keys.map { "vectors:\($0)" }
        )

        let checks = servers.map { server in
            Task {
                await finding(
                    for: server,
                    isDiscovered: discovered.contains(server.id.text),
                    configuration: configuration
                )
            }
        }
        let modelProblem = try? await within(timeout) { await EmbeddingModelCheck.problem(configuration) }

        var findings: [SettingsCheck.Finding] = []
        for check in checks { findings.append(await check.value) }
        if let modelProblem { findings.append(.init(.problem, "embedding model", modelProblem)) }
        return findings
    }

    /// Checks one server. If Consul discovers it, its address in the settings is only a fallback, and may be down.
    private static func finding(
        for server: Dependency,
        isDiscovered: Bool,
        configuration: WorkerConfiguration
    ) async -> SettingsCheck.Finding {
        let subject = server.name.prefix(1).lowercased() + server.name.dropFirst()
        let address = server.server?.address ?? ""
        do {
            let condition = try await within(timeout, server.check)
            if let problem = condition.problem { return .init(.problem, subject, "\(problem) \(condition.advice)") }
            if let problem = await schemaProblem(of: server, in: configuration) {
                return .init(.problem, subject, problem)
            }
            return .init(.ok, subject, condition.summary == "OK" ? address : "\(address): \(condition.summary)")
        } catch {
            let advice = isDiscovered ? "It is only the fallback for Consul's address." : server.server?.advice ?? ""
            let text = "\(address) does not respond. \(advice) \(DependencyCondition.reason(error))"
            return .init(isDiscovered ? .note : .problem, subject, text)
        }
    }

    /// Returns a problem if the server is a shard that has not been migrated.
    private static func schemaProblem(of server: Dependency, in configuration: WorkerConfiguration) async -> String? {
        let shards = configuration.section(ShardSettings.self).layout?.servers ?? []
        guard let shard = shards.first(where: { server.id.text == shardID($0.name) }) else { return nil }

        let pool = Dependency.pool(shard.url)
        let sql = """
            SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
            WHERE n.nspname = 'chard' AND c.relname = 'tenant_ranges'
            """
        let tables = try? await pool.query(sql)
        await pool.close()

        // A query that has failed does not show that the tables are missing.
        guard let tables, tables.isEmpty else { return nil }
        return TenantError.notMigrated(server: shard.name, reason: "it has no tables").description
    }

    /// The ID of a shard among the monitor's dependencies.
    private static func shardID(_ name: String) -> String { "postgres:shard:\(name)" }
}
