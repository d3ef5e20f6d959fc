import CeleryWorker
import Synchronization

extension Autoscaler: HealthSource {
    package var kind: String { "autoscaler" }
    package var tags: [String] { [] }

    package func health() -> ProcessHealth {
        let condition = condition.withLock { $0 }
        var checks = [ProcessHealth.Check("lock", .fine)]
        if case .failing(let problem) = condition.standing { checks[0].verdict = .failing(problem) }
        checks.append(.init(platform.title.lowercased(), condition.platformProblem.map { .failing($0) } ?? .fine))
        checks.append(.init("figures", condition.figuresProblem.map { .impaired($0) } ?? .fine))
        return ProcessHealth(checks: checks, isStopping: condition.isStopping, warnings: celery.denials.warnings)
    }

    package func metrics() -> [HealthMetric] {
        let condition = condition.withLock { $0 }
        var fence = 0
        if case .leading(let number) = condition.standing { fence = number }
        func gauge(_ name: String, _ help: String, _ value: (ServiceState) -> Int?) -> HealthMetric {
            HealthMetric(
                "chard_autoscaler_\(name)",
                help,
                condition.services.compactMap { state in
                    value(state).map { ([("service", state.service.name)], Double($0)) }
                }
            )
        }
        return [
            HealthMetric("chard_autoscaler_leading", "1 if this autoscaler is the leader", fence == 0 ? 0 : 1),
            HealthMetric("chard_autoscaler_fence", "Fencing token of the lease, or 0 without one", Double(fence)),
            gauge("replicas", "Desired replicas of the service") { $0.sample?.replicas },
            gauge("running", "Running replicas") { $0.sample?.running },
            gauge("wanted", "Replicas that the scaling rules require") { $0.decision?.wanted },
            gauge("min_replicas", "Configured minimum number of replicas") { $0.service.rules.min },
            gauge("max_replicas", "Configured maximum number of replicas") { $0.service.rules.max },
            HealthMetric(
                "chard_autoscaler_figure",
                "Inputs of the scaling rules, in percent, messages, seconds, messages per second or tasks",
                condition.services.flatMap { state in
                    (state.sample?.figures ?? []).compactMap { figure in
                        figure.value.map { ([("service", state.service.name), ("figure", figure.name)], $0) }
                    }
                }
            ),
            HealthMetric(
                "chard_autoscaler_changes_total",
                isCounter: true,
                "Scaling changes that were applied",
                condition.changes.sorted { $0.key < $1.key }.flatMap { service, counts in
                    counts.sorted { $0.key < $1.key }.map { ([("service", service), ("direction", $0)], Double($1)) }
                }
            ),
            HealthMetric(
                "chard_autoscaler_refused_total",
                isCounter: true,
                "Scaling changes that Docker or Kubernetes did not apply",
                condition.refused.sorted { $0.key < $1.key }.map { ([("service", $0)], Double($1)) }
            ),
        ]
    }
}
