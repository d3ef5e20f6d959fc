import ChardAlerts
import ChardMonitorModel

extension Dependency {
    /// Consul, as `ServicesWatch` last saw it. `FindingRules` reports its problems in detail.
    static func consul(_ monitor: Monitor) -> Dependency? {
        guard monitor.services.agent != nil else { return nil }
        var dependency = Dependency(ID("consul"), "Consul") {
            let picture = monitor.services.picture
            if picture.problem != nil { return .degraded("not responding") }
            if picture.time == 0 { return .unknown("It has not been checked yet.") }
            if !picture.hasLeader { return .failing("no leader") }
            return picture.servers.allSatisfy(\.isHealthy) ? .ok() : .degraded("server down")
        }
        dependency.link = Section.services.path
        dependency.isLocal = true
        return dependency
    }
}
