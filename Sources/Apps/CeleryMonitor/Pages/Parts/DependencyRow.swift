import ChardAlerts
import ChardMonitorModel

/// A dependency in the Overview's strip and on the Dependencies page.
struct DependencyRow: Sendable {
    var dependencyID: String
    var dependencyName: String
    var dependencyPath: String
    var address: String
    /// The state, with the same name as in the API.
    var state: String
    /// A class of style.css.
    var stateClass: String
    var summary: String
    var explanation: String
    var checked: FormattedTime?

    init(_ status: DependencyStatus, now: Double) {
        let dependency = status.dependency
        let condition = status.condition
        dependencyID = dependency.id.text
        dependencyName = dependency.name
        dependencyPath = dependency.link
        address = dependency.server?.address ?? ""
        state = condition.state.rawValue
        summary = condition.summary
        stateClass =
            switch condition.state {
            case _ where !condition.isChecked: "off"
            case .unknown: "off"
            case .ok: "good"
            case .degraded, .failing, .unreachable, .unused: Verdict.name(status.severity)
            }
        explanation = [condition.problem ?? "", condition.advice].filter { !$0.isEmpty }.joined(separator: " ")
        checked = Format.time(status.checked, now: now)
    }
}
