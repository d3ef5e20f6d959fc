import CeleryMonitor
import CeleryWorker
import ChardAlerts
import ChardGateway

extension Dependency {
    /// The replicas of `chard gateway`. Their absence is a problem only if the monitor's settings have gateway clients.
    static func gateway(_ celery: Celery) -> Dependency {
        let isExpected = !celery.configuration.section(GatewaySettings.self).clientNames.isEmpty
        var dependency = Dependency(ID("gateway"), "Gateway") {
            condition(ofGateway: try await GatewayReplicas.all(celery), isExpected: isExpected)
        }
        dependency.needs = [.redis, .broker]
        dependency.isOptional = !isExpected
        return dependency
    }

    private static func condition(
        ofGateway replicas: [GatewayReplicas.Replica],
        isExpected: Bool
    ) -> DependencyCondition {
        guard !replicas.isEmpty else {
            guard isExpected else { return .unused }
            return .failing(
                "not running",
                "No gateway is running, so HTTP clients cannot send tasks.",
                advice: "Start one with chard gateway. If one is running, see its log."
            )
        }

        let failing = replicas.filter { $0.problem != nil }
        if let first = failing.first {
            let advice = "\(first.name) reports: \(first.problem ?? "")"
            if failing.count == replicas.count {
                return .failing("not ready", "The gateway cannot accept tasks.", advice: advice)
            }
            return .degraded(
                "\(failing.count) of \(replicas.count) failing",
                "A gateway replica is failing.",
                advice: advice
            )
        }

        if let replica = replicas.first(where: { $0.warning != nil }) {
            return .degraded(
                "misses results",
                "The gateway cannot see the results of some tasks.",
                advice: "\(replica.name) reports: \(replica.warning ?? "")"
            )
        }
        return .ok(replicas.count == 1 ? "1 replica" : "\(replicas.count) replicas")
    }
}
