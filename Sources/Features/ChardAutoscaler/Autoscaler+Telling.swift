import CeleryProtocol
import CeleryWorker
import Logging
import OrderedCollections
import Synchronization

/// Log, metrics and events: each change is explained in all three.
extension Autoscaler {
    /// What became of a decision.
    enum Outcome: Sendable, Hashable {
        /// Also of a dry run.
        case applied
        /// Somebody else has changed the service, or leads now: it is decided anew.
        case overtaken
        case failed(String)
    }

    func report(
        _ decision: ScalingDecision,
        of service: AutoscaleSettings.Service,
        _ sample: ServiceSample,
        _ outcome: Outcome
    ) async {
        var problem: String?
        if case .failed(let text) = outcome { problem = text }
        let change = "\(service.name) from \(sample.replicas) to \(decision.wanted) replicas: \(decision.reason)"
        if let problem {
            logger.error("autoscaler: Cannot scale \(change). \(problem)")
        } else {
            logger.notice("autoscaler: \(isDryRun ? "Would scale" : "Scaling") \(change)")
        }
        condition.withLock { condition in
            if problem != nil {
                condition.refused[service.name, default: 0] += 1
            } else if !isDryRun {
                let direction = decision.wanted > sample.replicas ? "up" : "down"
                condition.changes[service.name, default: [:]][direction, default: 0] += 1
            }
        }
        await tell(
            "autoscaler-decision",
            [
                "service": .string(service.name), "from": .int(sample.replicas), "to": .int(decision.wanted),
                "rule": .string(decision.rule?.rawValue ?? ""), "reason": .string(decision.reason),
                "applied": .bool(problem == nil && !isDryRun), "dry_run": .bool(isDryRun),
                "error": problem.map { .string($0) } ?? .null, "metrics": .map(sample.metrics),
            ]
        )
    }

    func tellStatus() async {
        let (standing, services) = condition.withLock { ($0.standing, $0.services) }
        var isLeader = false
        if case .leading = standing { isLeader = true }
        await tell(
            "autoscaler-status",
            [
                "leader": .bool(isLeader), "dry_run": .bool(isDryRun), "interval": .double(settings.interval),
                "services": .array(services.map(\.value)),
            ]
        )
    }

    /// Monitors that miss an event see the next status; scaling never waits for them for long.
    private func tell(_ type: String, _ fields: CeleryMap) async {
        let clock = condition.withLock { condition in
            condition.clock += 1
            return condition.clock
        }
        do {
            try await celery.tell(type, fields, as: name, clock: clock, timeout: .seconds(3))
        } catch {
            logger.debug("autoscaler: cannot send an event to monitors: \(error)")
        }
    }
}
