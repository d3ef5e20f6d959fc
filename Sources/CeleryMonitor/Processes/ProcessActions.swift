import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// What operators do with one process: a form names it, and perhaps a step.
protocol ProcessDeed: Action {
    var process: String { get }
    var step: String? { get }
    /// Whether it can take the place of a decision, for which others may be responsible.
    static var decides: Bool { get }

    func command(by who: String) throws(PageError) -> ProcessCommand
    func answer(_ status: ProcessState.Status) -> String
}

extension ProcessDeed {
    static var decides: Bool { false }

    var subject: String { ([process] + (step.map { [$0] } ?? [])).joined(separator: " ") }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        let command = try command(by: identity.name)
        if Self.decides, let step { try await monitor.expectApprover(identity, of: step, in: process) }
        do {
            return answer(try await monitor.asking { try await $0.perform(command, on: process) })
        } catch let refusal as ProcessRefusal {
            throw PageError.badRequest("\(refusal)")
        } catch let missing as ProcessMissing {
            throw PageError.notFound("\(missing)")
        }
    }
}

/// Says yes or no for a step that waits for it.
struct DecideProcess: ProcessDeed {
    static let name = "process-decide"
    static let decides = true

    /// Also for viewers whom the settings name as approvers.
    static func isFor(_ identity: Identity) -> Bool { identity.role >= .operator_ || !identity.approves.isEmpty }

    let process: String
    let step: String?
    private let isApproved: Bool
    private let comment: String?
    var details: String { (isApproved ? "approved" : "rejected") + (comment.map { ": \($0)" } ?? "") }

    init(_ form: ActionForm) throws(PageError) {
        (process, step) = (try form.text("process"), try form.text("step"))
        let decision = try form.text("decision")
        guard ["approve", "reject"].contains(decision) else { throw .badRequest("decision must be approve or reject") }
        isApproved = decision == "approve"
        comment = form.value("comment").map { Format.short($0, 500) }
    }

    func command(by who: String) -> ProcessCommand {
        let step = step ?? ""
        return isApproved
            ? .approve(step: step, by: who, comment: comment) : .reject(step: step, by: who, comment: comment)
    }

    func answer(_ status: ProcessState.Status) -> String { "\(step ?? "") is \(isApproved ? "approved" : "rejected")." }
}

/// Ends a process and undoes what it has done.
struct CancelProcess: ProcessDeed {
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

    func answer(_ status: ProcessState.Status) -> String {
        status == .cancelled ? "Cancelled." : "What it has done is being undone."
    }
}

/// Tries what has failed again, or an undoing at once.
struct RetryProcess: ProcessDeed {
    static let name = "process-retry"

    let process: String
    let step: String?
    private let input: CeleryMap?

    init(_ form: ActionForm) throws(PageError) {
        (process, step) = (try form.text("process"), form.value("step"))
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

    func answer(_ status: ProcessState.Status) -> String { "It is tried again: \(status.rawValue)." }
}

/// Goes on without a step, or takes it for undone.
struct SkipProcessStep: ProcessDeed {
    static let name = "process-skip"
    static let decides = true

    let process: String
    let step: String?

    init(_ form: ActionForm) throws(PageError) { (process, step) = (try form.text("process"), try form.text("step")) }

    func command(by who: String) -> ProcessCommand { .skip(step: step ?? "", by: who) }

    func answer(_ status: ProcessState.Status) -> String { "It goes on without \(step ?? ""): \(status.rawValue)." }
}

/// Tells a process something that it waits for.
struct SignalProcess: ProcessDeed {
    static let name = "process-signal"

    let process: String
    let step: String? = nil
    private let signal: String
    private let value: CeleryValue
    var details: String { signal }

    init(_ form: ActionForm) throws(PageError) {
        (process, signal) = (try form.text("process"), try form.text("signal"))
        guard let text = form.value("value") else {
            value = .null
            return
        }
        guard let parsed = try? JSONParser.parse(Array(text.utf8)) else {
            throw .badRequest("the value must be JSON: a text stands in quotes")
        }
        value = parsed
    }

    func command(by who: String) -> ProcessCommand { .signal(signal, value) }

    func answer(_ status: ProcessState.Status) -> String { "It knows of \(signal)." }
}

/// Lets no more of a version start, or lets them start again.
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
        guard let version = SemanticVersion(text) else { throw .badRequest("\"\(text)\" is no version") }
        self.version = version
        isRetired = form.value("again") == nil
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        do {
            try await monitor.asking { try await $0.retire(process, version, isRetired: isRetired) }
        } catch let refusal as ProcessRefusal {
            throw PageError.badRequest("\(refusal)")
        }
        return isRetired ? "No more of \(subject) start; those that run go on." : "\(subject) can be started again."
    }
}
