import CeleryWorker
import ChardDeadLetters
import ChardHistory
import ChardMonitorModel

/// Which tasks a bulk action is about: those marked, the lost ones, or all that a search finds, with a typed word.
struct BulkTasks: Sendable {
    /// Tasks that can be marked, and that one request handles itself. More go to `BulkJobs`.
    static let most = 1000
    static let unknown = "It may still be queued, but may also have run. Find it under Unknown."

    /// Of a search they are found by `find`.
    private(set) var ids: [String]
    /// Those that were left out.
    private(set) var skipped = SkippedTasks()
    /// The search; nil when tasks were marked.
    let query: TaskSearch?
    private(set) var lost: LostSelection?

    /// - Parameter word: What must be typed to do it to all that match.
    init(_ form: ActionForm, confirmedBy word: String) throws(PageError) {
        if form.value("scope") == "lost" {
            ids = []
            query = nil
            lost = try LostSelection(form)
            return
        }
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
    var details: String { ids.prefix(Self.most).joined(separator: " ") }

    var subject: String {
        lost?.subject ?? query.map { "all with \(Format.query($0.pairs()))" } ?? Format.number(ids.count, "task")
    }

    func part(from index: Int) -> [String] { Array(ids[index...].prefix(Self.most)) }

    /// Finds all that match a search, as the Tasks page does.
    ///
    /// - Parameter objection: Why a task is left out. It gets the task and whether that was retried before.
    mutating func find(in monitor: Monitor, objection: (TaskRecord, Bool) -> String?) async throws {
        if let lost { ids = try await lost.ids(in: monitor) }
        guard let query else { return }
        var (filter, rules, next) = (try monitor.filter(of: query, now: Format.now), monitor.phaseRules(), String?.none)
        // The page examines only the newest tasks for their phases.
        if let phase = query.phase { filter.states = phase.isFinal ? phase.states : Set(OpenTasks.states) }
        repeat {
            let page = try await monitor.history.tasks(filter, after: next, limit: Self.most)
            let repeated = try await monitor.history.repetitions(of: page.tasks.map(\.id))
            for task in page.tasks {
                guard query.phase == nil || rules.phase(of: task) == query.phase else {
                    // It may still be queued, but the page has not counted it, and it may have run.
                    if query.phase == .queued, task.isOrphaned, task.started == nil { skipped.add(Self.unknown) }
                    continue
                }
                let isRepeated = repeated[task.id]?.contains(where: \.isConfirmed) == true
                if let reason = objection(task, isRepeated) { skipped.add(reason) } else { ids.append(task.id) }
            }
            next = page.next
        } while next != nil
    }
}

/// Sends several tasks once more.
struct TasksRetry: Action {
    static let name = "tasks-retry"
    static let runsTasks = true

    private var tasks: BulkTasks
    /// For those of which nothing tells the queue.
    private let choice: RetryQueue.Choice?
    /// Of all that match, also those that were sent again before.
    private let includesRepeated: Bool
    private let consent: TaskRetries.Consent

    init(_ form: ActionForm) throws(PageError) {
        tasks = try BulkTasks(form, confirmedBy: "retry")
        includesRepeated = form.value("repeated") == "yes"
        choice = RetryQueue.Choice(form.value("queue"))
        let wasLost = tasks.lost != nil || tasks.query?.phase == .lost
        consent = TaskRetries.Consent(
            isChosen: wasLost || tasks.query == nil,
            wasLost: wasLost,
            isStopped: form.value("stopped") == "yes"
        )
    }

    var subject: String { tasks.subject }
    var details: String { tasks.details }

    mutating func prepare(_ monitor: Monitor) async throws {
        try await tasks.find(in: monitor) { [includesRepeated] task, isRepeated in
            guard task.isEnded || task.lost != nil else { return RetryPlan.unfinished }
            return isRepeated && !includesRepeated ? RetryPlan.repeated : nil
        }
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await monitor.bulk.run(Self.name, "Retry", tasks.ids, by: identity, monitor) { advance in
            try await retry(monitor, as: identity, advance)
        }
    }

    private func retry(_ monitor: Monitor, as identity: Identity, _ advance: BulkJobs.Advance) async throws -> String {
        var (retries, skipped, sent, steps) = (TaskRetries(monitor), tasks.skipped, 0, 0)
        // Somebody may retry one of them meanwhile.
        let isFirst = tasks.lost != nil || tasks.query != nil && !includesRepeated
        for (index, id) in tasks.ids.enumerated() {
            guard advance(index) else { break }
            // The workers are asked about a part at a time.
            if index % BulkTasks.most == 0 { retries = TaskRetries(monitor, ids: tasks.part(from: index)) }
            do {
                let outcome = try await retries.retry(
                    id,
                    as: identity,
                    orElse: choice,
                    consent: consent,
                    isFirst: isFirst
                )
                if case .step = outcome { steps += 1 }
                sent += 1
            } catch PageError.badRequest(let text), PageError.notFound(let text) {
                skipped.add(text)
            }
        }
        guard sent > 0 || skipped.count == 0 else {
            throw PageError.badRequest("No tasks were retried.\(skipped.text)")
        }
        let through =
            steps > 0 ? ", \(Format.count(steps)) through \(steps == 1 ? "its process" : "their processes")" : ""
        return "\(Format.number(sent, "task was", "tasks were")) retried\(through).\(skipped.text)"
    }
}

/// Revokes several tasks.
struct TasksRevoke: Action {
    static let name = "tasks-revoke"

    private var tasks: BulkTasks

    init(_ form: ActionForm) throws(PageError) { tasks = try BulkTasks(form, confirmedBy: "revoke") }

    var subject: String { tasks.subject }
    var details: String { tasks.details }

    mutating func prepare(_ monitor: Monitor) async throws {
        try await tasks.find(in: monitor) { task, _ in task.isEnded ? "It has finished." : nil }
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await monitor.bulk.run(Self.name, "Revoke", tasks.ids, by: identity, monitor) { advance in
            var count = 0
            while count < tasks.ids.count, advance(count) {
                let ids = tasks.part(from: count)
                try await monitor.celery.control.revoke(ids)
                count += ids.count
            }
            let limit = count > 50_000 ? " By default, workers remember only 50,000. Pause or purge the queue." : ""
            return "Revoked \(Format.number(count, "task")).\(tasks.skipped.text)\(limit)"
        }
    }
}
