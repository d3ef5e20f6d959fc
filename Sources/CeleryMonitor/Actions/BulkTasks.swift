import CeleryWorker

/// Which tasks a bulk action is about: those marked, or all that a search finds, up to a bound and with a typed word.
struct BulkTasks: Sendable {
    static let most = 1000
    private static let pageLength = 200

    /// Of a search they are found by `find`.
    private(set) var ids: [String]
    /// How many that match were left out, since they were sent again before.
    private(set) var repeated = 0
    /// The search; nil when tasks were marked.
    let query: TaskSearch?

    /// - Parameter word: What must be typed to do it to all that match.
    init(_ form: ActionForm, confirmedBy word: String) throws(PageError) {
        guard form.value("scope") == "all" else {
            ids = Array(Set(form.values("id")))
            query = nil
            guard !ids.isEmpty else { throw .badRequest("No tasks are selected.") }
            guard ids.count <= Self.most else {
                throw .badRequest("You can select at most \(Self.most) tasks at once.")
            }
            return
        }
        guard form.value("confirm") == word else { throw .badRequest("Type \(word) to confirm.") }
        ids = []
        query = TaskSearch(query: form.value("query") ?? "")
    }

    /// Which they are, for the audit log.
    var details: String { ids.joined(separator: " ") }

    var subject: String { query.map { "all with \(Format.query($0.pairs()))" } ?? "\(ids.count) tasks" }

    /// Finds those that match a search, never more than the bound.
    mutating func find(in history: History, leavesRepeated: Bool = false) async throws {
        // Whoever marks a task sees that it was sent again; who takes all that match does not.
        guard let query else { return }
        let filter = try query.filter(now: Format.now)
        var next: String?
        repeat {
            let page = try await history.tasks(filter, after: next, limit: Self.pageLength)
            var some = page.tasks.map(\.id)
            if leavesRepeated {
                let known = try await history.repetitions(of: some)
                some.removeAll { known[$0] != nil }
                repeated += known.count
            }
            ids += some
            next = page.next
        } while next != nil && ids.count < Self.most
        ids = Array(ids.prefix(Self.most))
    }
}

/// Sends several tasks once more.
struct TasksRetry: Action {
    static let name = "tasks-retry"

    private var tasks: BulkTasks
    /// For those of which nothing tells the queue.
    private let choice: RetryQueue.Choice?
    /// Of all that match, also those that were sent again before.
    private let includesRepeated: Bool

    init(_ form: ActionForm) throws(PageError) {
        tasks = try BulkTasks(form, confirmedBy: "retry")
        includesRepeated = form.value("repeated") == "yes"
        choice = RetryQueue.Choice(form.value("queue"))
    }

    var subject: String { tasks.subject }
    var details: String { tasks.details }

    mutating func prepare(_ monitor: Monitor) async throws {
        try await tasks.find(in: monitor.history, leavesRepeated: !includesRepeated)
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        var sent = 0
        var refusals: [String: Int] = [:]
        if tasks.repeated > 0 {
            refusals["Already retried. Select a task to retry it again."] = tasks.repeated
        }
        for id in tasks.ids {
            do {
                _ = try await TaskRepetition.find(id, monitor, orElse: choice).send(monitor, as: identity)
                sent += 1
            } catch PageError.badRequest(let text), PageError.notFound(let text) {
                refusals[text, default: 0] += 1
            }
        }
        let refused = refusals.values.reduce(0, +)
        let why = refusals.max { $0.value < $1.value }.map { " \(Format.count(refused)) skipped: \($0.key)" } ?? ""
        guard sent > 0 || refused == 0 else { throw PageError.badRequest("No tasks were retried.\(why)") }
        return "\(Format.number(sent, "task was", "tasks were")) retried.\(why)"
    }
}

/// Revokes several tasks.
struct TasksRevoke: Action {
    static let name = "tasks-revoke"

    private var tasks: BulkTasks

    init(_ form: ActionForm) throws(PageError) { tasks = try BulkTasks(form, confirmedBy: "revoke") }

    var subject: String { tasks.subject }
    var details: String { tasks.details }

    mutating func prepare(_ monitor: Monitor) async throws { try await tasks.find(in: monitor.history) }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        if !tasks.ids.isEmpty { try await monitor.celery.control.revoke(tasks.ids) }
        return "Revoked \(Format.number(tasks.ids.count, "task"))."
    }
}
