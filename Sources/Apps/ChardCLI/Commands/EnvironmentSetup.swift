import CeleryWorker
import ChardAdmin
import ChardGateway
import ChardHTTP
import ChardRabbitMQManagement

/// The part of `chard check` and `chard topology apply` for the `environment` setting. It does nothing without that
/// setting.
enum EnvironmentSetup {
    /// Shows the derived names, which plain Celery clients need, and reports a missing virtual host.
    static func findings(_ configuration: WorkerConfiguration) async -> [SettingsCheck.Finding] {
        guard let name = configuration.environment.name, let url = configuration.broker.urls.first else { return [] }

        let broker = configuration.broker
        var names = [broker.isRedis ? "broker prefix \(broker.redis.keyPrefix)" : "virtual host \(url.virtualHost)"]
        if configuration.resultBackend.url != nil {
            names.append("Redis prefix \(configuration.resultBackend.keyPrefix)")
        }
        if configuration.consul.url != nil { names.append("Consul prefix \(configuration.consul.keyPrefix)") }

        var findings = [SettingsCheck.Finding(.ok, "environment", "\(name): \(names.joined(separator: ", "))")]
        if let hosts = try? await configuration.management.client?.virtualHosts(), !hosts.contains(url.virtualHost) {
            let text = "the virtual host \(url.virtualHost) does not exist; run chard topology apply to create it"
            findings.append(.init(.problem, "environment", text))
        }
        return findings
    }

    /// Checks the servers of the other environments behind the gateway.
    static func gatewayFindings(_ configuration: WorkerConfiguration) async -> [SettingsCheck.Finding] {
        let others: [WorkerConfiguration]
        do {
            others = try configuration.gatewayEnvironments()
        } catch {
            return [.init(.problem, "gateway", "\(error)")]
        }

        var allFindings: [SettingsCheck.Finding] = []
        for var other in others {
            // The management API may belong to another broker.
            other.management.url = nil
            let serverFindings = await CheckBroker.findings(other) + CheckResultBackend.findings(other)
            allFindings += await findings(other)

            let name = other.environment.name ?? ""
            for finding in serverFindings where finding.level == .problem {
                allFindings.append(.init(.problem, "environment", "\(name): \(finding.subject): \(finding.text)"))
            }
        }
        return allFindings
    }

    /// Creates the virtual host if it is missing. The permissions of an existing one are never changed.
    static func createVirtualHost(_ configuration: WorkerConfiguration) async throws -> [TopologyPlan.Step] {
        guard configuration.environment.name != nil, let management = configuration.management.client,
            let url = configuration.broker.urls.first
        else { return [] }

        let subject = "virtual host \(url.virtualHost)"
        guard try await !management.virtualHosts().contains(url.virtualHost) else {
            return [.init(subject: subject, outcome: .unchanged)]
        }
        try await management.createVirtualHost(
            url.virtualHost,
            for: url.user,
            like: configuration.environment.baseVirtualHost(of: url.virtualHost)
        )
        return [.init(subject: subject, outcome: .created, detail: "for the user \(url.user)")]
    }
}
