import ChardHistory
import ChardMonitorModel

/// The lost tasks that a form on the Failures page names.
struct LostSelection: Sendable {
    /// The task name, or nil for all names.
    private let name: String?
    /// The time of the newest loss that the page showed. Tasks that were lost later are not selected.
    private let until: Double

    init(_ form: ActionForm) throws(PageError) {
        guard let until = Double(try form.text("until")), until.isFinite else {
            throw .badRequest("until must be a number of seconds since 1970")
        }
        self.until = until
        name = form.value("name")
    }

    var subject: String { name.map { "lost runs of \($0)" } ?? "all lost tasks" }

    func ids(in monitor: Monitor) async throws -> [String] {
        try await monitor.history.lostTasks(named: name, until: until)
    }
}

/// Records that an operator has looked at lost tasks, and will not retry them.
struct DismissLostTasks: Action {
    static let name = "lost-dismiss"

    private let selection: LostSelection

    init(_ form: ActionForm) throws(PageError) { selection = try LostSelection(form) }

    var subject: String { selection.subject }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        let ids = try await selection.ids(in: monitor)
        try await monitor.history.dismissLost(ids)
        monitor.changes.announce(.tasks)
        return "Dismissed \(Format.number(ids.count, "lost task"))."
    }
}
