import CeleryWorker
import ChardAlerts
import ChardIO

extension Exposition {
    /// Writes the state of each dependency, and the age of its last check.
    func writeDependencies(to text: inout PrometheusText) {
        let all = monitor.dependencies.all
        text.family("chard_dependency_state", .gauge, "1 for the current state of a dependency, 0 for the others")
        for status in all {
            for state in DependencyCondition.State.allCases where state != .unused {
                let labels = [("dependency", status.dependency.id.text), ("state", state.rawValue)]
                text.sample(labels, state == status.condition.state ? 1 : 0)
            }
        }
        text.family("chard_dependency_check_age_seconds", .gauge, "Time since a dependency was last checked")
        for status in all {
            guard let checked = status.checked else { continue }
            text.sample([("dependency", status.dependency.id.text)], max(0, WallClock.seconds - checked))
        }
    }
}
