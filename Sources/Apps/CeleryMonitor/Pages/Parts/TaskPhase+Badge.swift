import ChardHistory
import ChardMonitorModel

extension TaskPhase {
    var title: String { self == .waiting ? "waiting for a limit" : rawValue }

    /// For headings.
    var label: String { title.prefix(1).uppercased() + title.dropFirst() }

    /// The class of its badge.
    var style: String { self == .unknown ? "warning" : self == .lost ? "critical" : rawValue }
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
