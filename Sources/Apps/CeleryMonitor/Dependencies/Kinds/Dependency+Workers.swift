import ChardAlerts
import ChardMonitorModel

extension Dependency {
    /// The workers, by their heartbeats. `FindingRules` and `Verdict` report their problems in detail.
    static func workers(_ monitor: Monitor) -> Dependency {
        var dependency = Dependency(.workers, "Workers") {
            guard monitor.fleet.isListening else { return .unknown("The monitor has no current events.") }
            let workers = monitor.fleet.workers
            let now = monitor.now
            let alive = workers.count(where: \.isAlive)
            let quiet = monitor.quietWorkers
            guard alive + quiet.count > 0 else {
                guard monitor.mayNotHaveHeardWorkers else { return .failing("none online") }
                return .unknown("The monitor has just started, and waits for heartbeats.")
            }

            let lost = workers.count { $0.isLost(at: now) && !quiet.contains($0.name) }
            var online = "\(Format.count(alive)) online"
            if !quiet.isEmpty {
                let reason = quiet == monitor.busySoloWorkers ? "busy" : "without heartbeats"
                online += ", \(Format.count(quiet.count)) \(reason)"
            }
            return lost == 0 ? .ok(online) : .degraded("\(online), \(Format.count(lost)) lost")
        }
        dependency.link = Section.workers.path
        dependency.needs = [.broker]
        dependency.isLocal = true
        return dependency
    }
}
