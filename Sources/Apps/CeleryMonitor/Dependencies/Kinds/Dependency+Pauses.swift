import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardMonitorModel

extension Dependency {
    /// Pauses of queues and tasks. `FindingRules.pauses` reports each of them.
    static func pauses(_ monitor: Monitor) -> Dependency {
        var dependency = Dependency(ID("pauses"), "Pauses") {
            let held = monitor.holds.current
            if let problem = held.problem { return .unknown("They cannot be read. Reason: \(problem).") }
            if held.time == 0, monitor.celery.store != nil { return .unknown("They have not been read yet.") }

            let pauses = monitor.pauseFindings
            guard !pauses.isEmpty else { return .ok("none") }
            if held.pauses.contains(where: { monitor.ignoring($0.pause)?.isCertain == true }) {
                return .degraded("ignored")
            }

            let count = pauses.reduce(0) { $0 &+ $1.messages }
            return .degraded(
                count == 0 ? "\(Format.count(pauses.count)) active" : "\(Format.number(count, "task")) held"
            )
        }
        dependency.link = Section.flow.path
        dependency.needs = [.redis]
        dependency.isLocal = true
        return dependency
    }
}
