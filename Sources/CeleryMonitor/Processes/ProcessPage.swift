import CeleryWorker
import ChardDurableProcesses
import OrderedCollections
import ProcessEngine

/// One process: its graph with timings, its steps and its history.
struct ProcessPage: Page {
    struct Step: Sendable {
        var stepName: String
        var does: String
        /// Its part in branches and loops, and its queue.
        var roles: String
        var statusText: String
        var statusClass: String
        var remarks: String
        var began: FormattedTime?
        var took: String
        var result: String
        var error: String
        /// Its latest task or subprocess.
        var calledPath: String?
        var calledText: String
        var canDecide: Bool
        /// Who can approve, if the user cannot.
        var approvers: String?
        var canSkip: Bool
        var canRetry: Bool
        /// Whether the user can keep or compensate an extra success.
        var canChoose: Bool
    }

    struct Attempt: Sendable {
        var calledID: String
        var calledPath: String
        var stepName: String
        var outcome: String
    }

    struct Event: Sendable {
        var eventKey: String
        var time: FormattedTime
        var stepName: String
        var what: String
    }

    struct Value: Sendable {
        var label: String
        var text: String
    }

    struct Model: Sendable {
        var process: ProcessesPage.Row
        var values: [Value]
        var reason: String?
        var parentPath: String?
        var definitionPath: String
        var figures: [Figure]
        var drawing: String?
        var drawingProblem: String?
        var steps: [Step]
        var attempts: [Attempt]
        var attemptsNote: String?
        var signals: [String]
        var newest: [Event]
        var eventsNote: String?
        var canOperate: Bool
        /// Whether anything can be done with a step.
        var hasTools: Bool
        var canCancel: Bool
        var canRetry: Bool
    }

    static let path = "/processes/:id"
    static let template = "process"
    static let section: Section? = .processes
    private static let maxEvents = 300
    private static let maxAttempts = 100
    private static let longest = 2000

    private let id: String
    private let canOperate: Bool
    private let identity: Identity

    init(_ request: PageRequest) throws(PageError) {
        id = try request.parameter("id")
        canOperate = !request.isReadOnly
        identity = request.identity
    }

    var topics: Set<Topic> { [.every(seconds: 2)] }

    func title(_ model: Model) -> String { "\(model.process.processName) \(model.process.shortID)" }

    func model(_ monitor: Monitor) async throws -> Model {
        let (details, parent) = try await monitor.asking { engine in
            guard let details = try await engine.process(id) else { throw ProcessMissing(id: id) }
            guard let parent = details.summary.parent else { return (details, ProcessSummary?.none) }
            return (details, try await engine.summary(of: parent))
        }
        let (now, state, status) = (Format.now, details.state, details.summary.status)
        let (reports, redaction) = (details.steps, Self.redaction(monitor))
        let steps = reports.map { step($0, details, monitor, now) }
        let (drawing, problem) = await draw(details, monitor.settings.urlPrefix, now)
        let (attempts, attemptsNote) = Self.attempts(reports)
        let events = details.changes.reduce(0) { $0 + $1.events.count }
        let command = "chard process show \(ProcessText.shellWord(details.summary.displayID)) --events"
        let signals = details.definition.steps.filter { $0.kind == "signal" }.compactMap(\.target)
        let isOver = status.isOver || state.reopenedFrom != nil
        let row = ProcessesPage.row(details.summary, now, redaction)
        return Model(
            process: row,
            values: [("Input", state.input.isEmpty ? .null : .map(state.input)), ("Output", state.output)]
                .filter { !$1.isNull }.map { Value(label: $0, text: short(ProcessText.json(redaction.value($1)))) },
            reason: redaction.text(details.summary.reason),
            parentPath: parent.map(ProcessWords.path),
            definitionPath: ProcessVersionsPage.path(details.summary.name, details.summary.version),
            figures: figures(details, row, now),
            drawing: drawing,
            drawingProblem: problem,
            steps: steps,
            attempts: attempts,
            attemptsNote: attemptsNote,
            signals: isOver ? [] : Array(OrderedSet(signals)),
            newest: Self.events(details, redaction, now),
            eventsNote: events > Self.maxEvents
                ? "Showing the last \(Self.maxEvents) of \(Format.count(events)) events. To see all, run \(command)"
                : nil,
            canOperate: canOperate,
            hasTools: canOperate || steps.contains(where: \.canDecide),
            canCancel: canOperate && !isOver && state.outcome == nil && state.ending == nil,
            canRetry: canOperate && [.stuck, .undoing, .failed, .cancelled].contains(status)
                && !reports.contains(where: \.hasExtraSuccess) && !(status.isOver && state.parent != nil)
        )
    }

    private func step(_ step: StepReport, _ details: ProcessDetails, _ monitor: Monitor, _ now: Double) -> Step {
        let (job, status, redaction) = (step.state.job, details.summary.status, Self.redaction(monitor))
        var (canDecide, approvers) = (false, String?.none)
        if job.status == .running, !status.isOver, case .approval(let role) = step.definition.work {
            canDecide = monitor.mayDecide(identity, for: role)
            if !canDecide { approvers = role.map(monitor.settings.access.approvers.text) }
        }
        let isHandled =
            step.definition.isOptional
            || step.definition.catches.contains { ErrorType.matches(job.errorType, $0.pattern) }
        let isBlocking = status == .stuck && details.state.outcome == nil && job.status == .failed && !isHandled
        let canIntervene = canOperate && !step.hasExtraSuccess
        let error = step.error.map { ProcessText.error($0, type: step.undoError == nil ? job.errorType : nil) }
        let result = step.state.result
        return Step(
            stepName: step.name,
            does: ProcessText.text(step.definition),
            roles: (ProcessText.roles(of: step.definition, in: details.definition)
                + (step.queue.map { ["queue \($0)"] } ?? []))
                .joined(separator: "; "),
            statusText: ProcessText.text(job.status),
            statusClass: ProcessWords.style(job.status),
            remarks: ((job.tries > 1 ? ["attempt \(job.tries)"] : []) + step.remarks).joined(separator: ", "),
            began: job.began.map { Format.time(Double($0) / 1000, now: now) },
            took: Self.took(job, now).map { Format.duration($0) } ?? "",
            result: result.isNull ? "" : short(ProcessText.json(redaction.value(result))),
            error: short(redaction.text(error ?? "")),
            calledPath: step.calledID.map { Self.path(of: $0, step) },
            calledText: step.definition.kind == "process" ? "Open the subprocess" : "Open the task",
            canDecide: canDecide,
            approvers: monitor.settings.access.approvers.roles.isEmpty ? nil : approvers,
            canSkip: canIntervene && (isBlocking || step.isCompensating || status == .stuck && job.status == .resting),
            canRetry: canIntervene
                && (isBlocking || step.undoError != nil || status == .stuck && job.status == .resting),
            canChoose: canOperate && step.hasExtraSuccess
        )
    }

    /// The attempts that the table of steps cannot link to: items, retries and rounds.
    private static func attempts(_ steps: [StepReport]) -> (rows: [Attempt], note: String?) {
        let listed = steps.filter { $0.definition.each != nil || $0.attempts.count > 1 }
        let byName = Dictionary(listed.map { ($0.name, $0) }) { first, _ in first }
        let all = listed.flatMap(\.attempts)
        let rows = StepReport.Attempt.mostRelevant(all, limit: maxAttempts).compactMap { attempt in
            byName[attempt.job.step].map { step in
                Attempt(
                    calledID: attempt.id,
                    calledPath: path(of: attempt.id, step),
                    stepName: attempt.job.description,
                    outcome: attempt.text
                )
            }
        }
        return (rows, all.count > rows.count ? "Showing \(rows.count) of \(Format.count(all.count))." : nil)
    }

    private static func path(of id: String, _ step: StepReport) -> String {
        (step.definition.kind == "process" ? "/processes/" : "/tasks/") + id
    }

    private static func events(_ details: ProcessDetails, _ redaction: Redaction, _ now: Double) -> [Event] {
        let all = details.changes.flatMap { change in change.events.indices.map { (change, $0) } }
        return all.suffix(maxEvents).reversed().map { change, place in
            var event = change.events[place]
            (event.value, event.text) = (event.value.map(redaction.value), redaction.text(event.text))
            let time = Int(change.time.microsecondsSince1970 / 1000)
            return Event(
                eventKey: "\(change.number).\(place)",
                time: Format.time(change.time.secondsSince1970, now: now),
                stepName: event.job?.description ?? "",
                what: Format.short(ProcessText.text(event, in: details.definition, at: time), 500)
            )
        }
    }

    private static func redaction(_ monitor: Monitor) -> Redaction { Redaction(monitor.settings.redactedFields) }

    static func took(_ job: JobState, _ now: Double) -> Double? {
        job.began.map { max(0, (job.ended.map { Double($0) / 1000 } ?? now) - Double($0) / 1000) }
    }

    private func short(_ text: String) -> String { Format.short(text, Self.longest) }

    private func figures(_ details: ProcessDetails, _ row: ProcessesPage.Row, _ now: Double) -> [Figure] {
        let steps = details.state.steps.values
        let done = steps.count { [.done, .skipped].contains($0.job.status) }
        let slowest = details.state.steps.compactMap { name, step in Self.took(step.job, now).map { (name, $0) } }
            .max { $0.1 < $1.1 }
        return [
            Figure(
                details.summary.status.isOver ? "Took" : "Running for",
                row.took,
                under: "since \(row.started.text)"
            ),
            Figure("Steps done", "\(done) of \(details.definition.steps.count)"),
            Figure("Longest step", slowest.map { Format.duration($0.1) } ?? "–", under: slowest?.0 ?? ""),
        ]
    }

    private func draw(_ details: ProcessDetails, _ prefix: String, _ now: Double) async -> (String?, String?) {
        let drawing = ProcessDrawing(details, now: now)
        do {
            return (drawing.svg(try await Graphviz.shared.layout(drawing.dot)), nil)
        } catch PageError.unavailable(let text) {
            return (nil, text)
        } catch {
            return (nil, "Cannot draw the graph: \(error)")
        }
    }
}
