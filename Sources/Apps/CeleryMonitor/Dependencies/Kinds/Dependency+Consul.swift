import ChardAlerts
import ChardMonitorModel

extension Dependency {
    /// Consul, as `ServicesWatch` last saw it. `FindingRules` reports its problems in detail.
    static func consul(_ monitor: Monitor) -> Dependency? {
        guard monitor.services.agent != nil else { return nil }
        var dependency = Dependency(ID("consul"), "Consul") {
            let snapshot = monitor.services.picture
            if snapshot.problem != nil { return .degraded("not responding") }
            if snapshot.time == 0 { return .unknown("It has not been checked yet.") }
            if !snapshot.hasLeader { return .failing("no leader") }
            return snapshot.servers.allSatisfy(\.isHealthy) ? .ok() : .degraded("server down")
        }
        dependency.link = Section.services.path
        dependency.isLocal = true
        return dependency
    }
}
