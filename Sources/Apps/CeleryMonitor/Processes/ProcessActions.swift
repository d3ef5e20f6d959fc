import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import ProcessEngine

/// An operator's command to one process, and possibly to one of its steps.
protocol ProcessCommandAction: Action {
    /// The ID of the process.
    var process: String { get }
    var step: String? { get }
    /// Whether the command can replace an approval, and therefore requires the approver's role.
    static var decides: Bool { get }

    /// The command for the process engine, on behalf of the user `who`.
    func command(by who: String) throws(PageError) -> ProcessCommand
    /// The message for the operator after the command has left the process with this status.
    func confirmation(_ status: ProcessState.Status) -> String
}

extension ProcessCommandAction {
    static var decides: Bool { false }

    var subject: String { step.map { "\(process) \($0)" } ?? process }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        let command = try command(by: identity.name)
        if Self.decides, let step { try await monitor.expectApprover(identity, of: step, in: process) }
        do {
            let status = try await monitor.withProcessEngine { try await $0.perform(command, on: process) }
            return confirmation(status)
        } catch let refusal as ProcessRefusal {
            throw PageError.badRequest("\(refusal)")
        }
    }
}

/// Approves or rejects a step.
struct DecideProcess: ProcessCommandAction {
    static let name = "process-decide"
    static let decides = true

    /// Unlike other actions, this one is also open to viewers whom the settings name as approvers.
    static func isFor(_ identity: Identity) -> Bool { identity.role >= .operator_ || !identity.approves.isEmpty }

    let process: String
    let step: String?
    private let isApproved: Bool
    private let comment: String?
    var details: String { (isApproved ? "approved" : "rejected") + (comment.map { ": \($0)" } ?? "") }

    init(_ form: ActionForm) throws(PageError) {
        process = try form.text("process")
        step = try form.text("step")
        switch try form.text("decision") {
        case "approve": isApproved = true
        case "reject": isApproved = false
        default: throw .badRequest("decision must be approve or reject")
        }
        comment = form.value("comment").map { Format.short($0, 500) }
    }

    func command(by who: String) -> ProcessCommand {
        let step = step ?? ""
        return isApproved
            ? .approve(step: step, by: who, comment: comment) : .reject(step: step, by: who, comment: comment)
    }

    func confirmation(_ status: ProcessState.Status) -> String {
        "Your \(isApproved ? "approval" : "rejection") was recorded."
    }
}

/// Cancels a process and compensates its finished steps.
struct CancelProcess: ProcessCommandAction {
    static let name = "process-cancel"

    let process: String
    let step: String? = nil
    private let reason: String?
    var details: String { reason ?? "" }

    init(_ form: ActionForm) throws(PageError) {
        process = try form.text("process")
        reason = form.value("reason").map { Format.short($0, 500) }
    }

    func command(by who: String) -> ProcessCommand { .cancel(by: who, reason: reason) }

    func confirmation(_ status: ProcessState.Status) -> String {
        status == .cancelled ? "Cancelled." : "Cancelling. The finished steps are being compensated."
    }
}

/// Retries the failed steps of a process, or runs a waiting compensation now.
struct RetryProcess: ProcessCommandAction {
    static let name = "process-retry"
    static let runsTasks = true

    let process: String
    let step: String?
    /// The corrected input, if the operator has entered one.
    private let input: CeleryMap?

    init(_ form: ActionForm) throws(PageError) {
        process = try form.text("process")
        step = form.value("step")
        guard let text = form.value("input") else {
            input = nil
            return
        }
        guard let map = try? JSONParser.parse(Array(text.utf8)).mapValue else {
            throw .badRequest("the input must be a JSON object, such as {\"amount\": 5}")
        }
        input = map
    }

    func command(by who: String) -> ProcessCommand { .retry(step: step, input: input, by: who) }

    func confirmation(_ status: ProcessState.Status) -> String { "Retrying. The status is \(status.rawValue)." }
}

/// Continues without a step or its compensation.
struct SkipProcessStep: ProcessCommandAction {
    static let name = "process-skip"
    static let decides = true

    let process: String
    let step: String?

    init(_ form: ActionForm) throws(PageError) {
        process = try form.text("process")
        step = try form.text("step")
    }

    func command(by who: String) -> ProcessCommand { .skip(step: step ?? "", by: who) }

    func confirmation(_ status: ProcessState.Status) -> String {
        "Skipped \(step ?? ""). The status is \(status.rawValue)."
    }
}

/// Compensates the extra success of a step that succeeded twice.
struct UndoProcessStep: ProcessCommandAction {
    static let name = "process-undo"

    let process: String
    let step: String?

    init(_ form: ActionForm) throws(PageError) {
        process = try form.text("process")
        step = try form.text("step")
    }

    func command(by who: String) -> ProcessCommand { .compensate(step: step ?? "", by: who) }

    func confirmation(_ status: ProcessState.Status) -> String { "Compensating the extra success of \(step ?? "")." }
}

/// Sends a signal.
struct SignalProcess: ProcessCommandAction {
    static let name = "process-signal"

    let process: String
    let step: String? = nil
    private let signal: String
    private let value: CeleryValue
    var details: String { signal }

    init(_ form: ActionForm) throws(PageError) {
        process = try form.text("process")
        signal = try form.text("signal")
        guard let text = form.value("value") else {
            value = .null
            return
        }
        guard let parsed = try? JSONParser.parse(Array(text.utf8)) else {
            throw .badRequest("the value must be JSON, with strings in double quotes")
        }
        value = parsed
    }

    func command(by who: String) -> ProcessCommand { .signal(signal, value) }

    func confirmation(_ status: ProcessState.Status) -> String { "Sent the signal \(signal)." }
}

/// Blocks or allows new starts of a version.
struct RetireProcessVersion: Action {
    static let name = "process-retire"

    private let process: String
    private let version: SemanticVersion
    private let isRetired: Bool
    var subject: String { "\(process) \(version)" }
    var details: String { isRetired ? "" : "starts again" }

    init(_ form: ActionForm) throws(PageError) {
        process = try form.text("name")
        let text = try form.text("version")
        guard let version = SemanticVersion(text) else {
            throw .badRequest("\"\(text)\" is not a version such as 2.1.0")
        }
        self.version = version
        isRetired = form.value("again") == nil
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        do {
            try await monitor.withProcessEngine { try await $0.retire(process, version, isRetired: isRetired) }
        } catch let refusal as ProcessRefusal {
            throw PageError.badRequest("\(refusal)")
        }
        return isRetired ? "\(subject) is retired. Running processes continue." : "\(subject) can be started again."
    }
}
