import CeleryWorker
import ChardIO
import ChardMonitorModel
import Foundation

/// Why something is paused, and for how long.
struct PauseDetails: Sendable {
    /// Ten years.
    private static let maxDuration = Duration.seconds(315_360_000)

    var reason: String
    var until: Timestamp?

    init(_ form: ActionForm) throws(PageError) {
        reason = String((form.value("reason") ?? "").prefix(500))
        guard let text = form.value("for")?.trimmingCharacters(in: .whitespaces), !text.isEmpty else { return }
        guard let duration = Duration(settingText: text), (.seconds(1)...Self.maxDuration).contains(duration) else {
            throw .badRequest(
                "\"\(text)\" is not a valid duration; use 30m, 2h or 7d, or leave it empty to pause until resumed"
            )
        }
        until = Timestamp.fromNow(duration)
    }

    /// The details for the audit log.
    var text: String {
        [until.map { "until \($0.iso)" }, reason.isEmpty ? nil : reason].compactMap { $0 }.joined(separator: "; ")
    }
}

/// Pauses tasks by name or argument value on all workers.
struct PauseTasks: Action {
    static let name = "tasks-pause"

    private let pause: Pause
    private let note: PauseDetails
    /// It gets the argument values only once they are redacted.
    private(set) var subject: String
    var details: String { note.text }

    init(_ form: ActionForm) throws(PageError) {
        note = try PauseDetails(form)
        let arguments = try Self.argumentConditions(in: form)
        let task = form.value("task")?.trimmingCharacters(in: .whitespaces)
        guard task != nil || !arguments.isEmpty else {
            throw .badRequest("enter a task name, such as mail.*, or an argument, such as customer_id=42")
        }
        pause = Pause(
            queue: form.value("queue"),
            task: task,
            arguments: arguments,
            reason: note.reason,
            until: note.until
        )
        subject = task ?? ""
    }

    mutating func prepare(_ monitor: Monitor) async throws { subject = pause.redacted(monitor.redaction).subject }

    /// Parses the field `where`, which has one `name=value` per line.
    private static func argumentConditions(in form: ActionForm) throws(PageError) -> [String: String] {
        var arguments: [String: String] = [:]
        for text in form.values("where").flatMap({ $0.split(whereSeparator: \.isNewline) }) {
            let parts = text.split(ascii: "=", maxSplits: 1).map { $0.trimmingCharacters(in: .whitespaces) }
            guard parts.count == 2, !parts[0].isEmpty else {
                throw .badRequest("each argument must have the form name=value, such as customer_id=42")
            }
            arguments[parts[0]] = parts[1]
        }
        return arguments
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        var pause = pause
        pause.who = identity.name
        try await monitor.flow().pause(pause)
        await monitor.holds.look()
        let warning = monitor.ignoring(pause).map { " \($0.text) To stop them, pause the whole queue." } ?? ""
        return "Paused: \(pause.redacted(monitor.redaction).subject).\(warning)"
    }
}

/// Resumes paused tasks.
struct ResumeTasks: Action {
    static let name = "tasks-resume"

    private let id: String
    private(set) var subject: String

    init(_ form: ActionForm) throws(PageError) {
        id = try form.text("pause")
        subject = id
    }

    mutating func prepare(_ monitor: Monitor) async throws {
        let pauses = try await RedactedFlow(monitor.flow(), monitor.redaction).pauses()
        subject = pauses.first { $0.id == id }?.subject ?? id
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        guard try await monitor.flow().resume(id) else { throw PageError.badRequest("\(id) is no longer paused") }
        await monitor.holds.look()
        return "Resumed: \(subject). Parked tasks return to their queues in order."
    }
}

/// Sets a task's flow rules at runtime.
struct SetFlowRules: Action {
    static let name = "flow-set"

    let task: String
    private let definition: String
    var subject: String { task }
    var details: String { definition }

    init(_ form: ActionForm) throws(PageError) {
        task = try form.text("task")
        definition = try form.text("definition")
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await tellingRefusals {
            try await monitor.flow().set(task, to: definition)
            return "Saved the rules for \(task). Chard's workers apply them within a second."
        }
    }
}

/// Restores the rules from queues.yaml.
struct ResetFlowRules: Action {
    static let name = "flow-reset"

    let task: String
    var subject: String { task }

    init(_ form: ActionForm) throws(PageError) { task = try form.text("task") }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        guard try await monitor.flow().reset(task) else {
            throw PageError.badRequest("\(task) has no runtime rules to reset")
        }
        return "Reset the rules for \(task) to those in queues.yaml."
    }
}

extension Monitor {
    /// - Throws: `PageError` if there is no Redis, through which the workers coordinate.
    func flow() throws(PageError) -> FlowControl {
        do {
            return try FlowControl(celery)
        } catch {
            throw .unavailable("\(error)")
        }
    }
}
