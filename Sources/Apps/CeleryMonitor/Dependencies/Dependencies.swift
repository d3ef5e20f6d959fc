import ChardAlerts
import ChardMonitorModel

/// Every dependency that this module knows. A new kind is a line here.
enum Dependencies {
    /// The configured dependencies, with causes before their effects.
    ///
    /// - Parameter further: The checks that other modules add. It is nil for an additional broker, which has no stores
    ///   and no schedule.
    static func all(of monitor: Monitor, further: [Dependency]?) -> [Dependency] {
        let servers: [Dependency?] = [
            .broker(monitor),
            .resultBackend(monitor),
            .processDatabase(monitor),
        ]
        let services: [Dependency?] = [
            .consul(monitor),
            further == nil ? nil : .beat(monitor),
            .workers(monitor),
            .pauses(monitor),
            .progress(monitor),
        ]
        let all = servers.compactMap(\.self) + (further ?? []) + services.compactMap(\.self)
        return all.map { completingAdvice(of: $0, monitor) }
    }

    /// Wraps a dependency's check, so that the commands in its advice name the monitored app.
    private static func completingAdvice(of dependency: Dependency, _ monitor: Monitor) -> Dependency {
        var completed = dependency
        completed.check = {
            var condition = try await dependency.check()
            if !condition.advice.isEmpty { condition.advice = monitor.commands.completing(condition.advice) }
            return condition
        }
        return completed
    }
}
