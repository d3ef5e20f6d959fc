import CeleryWorker
import ChardAdmin
import ChardGateway

/// The part of `chard check` for the HTTP gateway.
enum CheckGateway {
    /// Checks the gateway's replicas and webhooks. There are no findings if the gateway has no clients.
    static func findings(_ configuration: WorkerConfiguration) async -> [SettingsCheck.Finding] {
        let settings = configuration.section(GatewaySettings.self)
        guard !settings.clientNames.isEmpty else { return [] }
        var findings = settings.tenantOverlaps.map { SettingsCheck.Finding(.problem, "gateway", $0) }
        findings.append(await replicasFinding(configuration))
        return await findings + settings.webhookFindings()
    }

    private static func replicasFinding(_ configuration: WorkerConfiguration) async -> SettingsCheck.Finding {
        let celery = Celery(configuration: configuration.quiet)
        defer { celery.close() }
        guard celery.store != nil else {
            return .init(.problem, "gateway", "it stores tasks and limits in Redis; set result_backend.url")
        }
        guard let replicas = try? await GatewayReplicas.all(celery) else {
            return .init(.note, "gateway", "cannot list its replicas: Redis is unavailable or denies this user access")
        }

        if let replica = replicas.first(where: { $0.problem != nil }) {
            return .init(.problem, "gateway", "\(replica.name) is failing: \(replica.problem ?? "")")
        }
        if let replica = replicas.first(where: { $0.warning != nil }) {
            return .init(.problem, "gateway", "\(replica.name) reports: \(replica.warning ?? "")")
        }
        if replicas.isEmpty { return .init(.note, "gateway", "no replica is running; start one with chard gateway") }
        return .init(
            .ok,
            "gateway",
            replicas.count == 1 ? "1 replica is running" : "\(replicas.count) replicas are running"
        )
    }
}
