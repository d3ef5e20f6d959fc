import CeleryProtocol
import ChardMonitorModel
import ProcessEngine

/// A pending approval with the input of its process and the form for the decision: the partial `approval.html`.
struct ApprovalCard: Sendable {
    var approvalKey: String
    var processID: String
    var shortID: String
    var processPath: String
    var processName: String
    var stepName: String
    var role: String
    /// The users who have the role, if approvers are configured.
    var people: String?
    /// Whether the reader can decide.
    var isMine: Bool
    var since: FormattedTime
    var until: FormattedTime?
    var input: KeyValues?

    init(_ waiting: WaitingApproval, input: CeleryMap, for identity: Identity, _ monitor: Monitor) {
        let process = waiting.process
        let approvers = monitor.settings.access.approvers
        approvalKey = "\(process.id) \(waiting.step)"
        processID = process.displayID
        shortID = ProcessFormat.shortID(process)
        processPath = ProcessFormat.path(process)
        processName = process.name
        stepName = waiting.step
        role = waiting.role ?? "any operator"
        people = approvers.roles.isEmpty ? nil : waiting.role.map(approvers.text)
        isMine = monitor.mayDecide(identity, for: waiting.role)
        since = Format.time(waiting.since.secondsSince1970)
        until = waiting.until.map { Format.time($0.secondsSince1970) }
        self.input = KeyValues(value: .map(input))
    }
}
