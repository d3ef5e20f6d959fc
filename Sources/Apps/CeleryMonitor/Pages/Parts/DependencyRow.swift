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
        stateClass = Self.stateClass(of: status)
        explanation = [condition.problem ?? "", condition.advice].filter { !$0.isEmpty }.joined(separator: " ")
        checked = Format.time(status.checked, now: now)
    }

    private static func stateClass(of status: DependencyStatus) -> String {
        guard status.condition.isChecked else { return "off" }
        switch status.condition.state {
        case .unknown: return "off"
        case .ok: return "good"
        case .degraded, .failing, .unreachable, .unused: return Verdict.name(status.severity)
        }
    }
}
