import ChardHistory
import ChardMonitorModel

extension TaskPhase {
    /// The phase's name in a badge.
    var title: String { self == .waiting ? "waiting for a limit" : rawValue }

    /// The title with a capital letter, for headings.
    var label: String { title.prefix(1).uppercased() + title.dropFirst() }

    /// The CSS class of the phase's badge.
    var style: String {
        switch self {
        case .unknown: "warning"
        case .lost: "critical"
        default: rawValue
        }
    }
}

extension Format {
    /// The class of a badge for a task's state: see style.css.
    static func stateClass(_ state: String) -> String {
        switch state {
        case "PENDING", "RECEIVED", "STARTED", "SUCCESS", "FAILURE", "RETRY", "REVOKED", "REJECTED": state.lowercased()
        default: "other"
        }
    }
}

extension Monitor {
    func phase(of task: TaskRecord, now: Double = Format.now) -> TaskPhase { phaseRules(now: now).phase(of: task) }

    func phaseRules(now: Double = Format.now) -> PhaseRules { PhaseRules(holds.current, now: now) }
}
