import CeleryWorker
import ChardDurableProcesses
import OrderedCollections
import ProcessEngine

/// One process: its graph with where the time went, its steps, and all that has happened.
struct ProcessPage: Page {
    struct Step: Sendable {
        var stepName: String
        var does: String
        var statusText: String
        var statusClass: String
        var tries: String?
        var began: FormattedTime?
        var took: String
        var result: String
        var error: String
        /// Its last task, or its process.
        var calledPath: String?
        var calledText: String
        var canDecide: Bool
        /// Who may, where others than whoever looks.
        var approvers: String?
        var canSkip: Bool
        var canRetry: Bool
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
    private static let mostEvents = 300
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
        guard let details = try await monitor.asking({ try await $0.process(id) }) else {
            throw PageError.notFound("There is no process \(Format.short(id, 60)).")
        }
        let (now, state, status) = (Format.now, details.state, details.summary.status)
        let steps = details.definition.steps.map { step($0, details, monitor, now) }
        let (drawing, problem) = await draw(details, monitor.settings.urlPrefix, now)
        let events = details.changes.flatMap { change in
            change.events.enumerated().map { place, event in
                Event(
                    eventKey: "\(change.number).\(place)",
                    time: Format.time(change.time.secondsSince1970, now: now),
                    stepName: event.job?.description ?? "",
                    what: Format.short(ProcessWords.text(event), 500)
                )
            }
        }
        let isOver = status.isOver
        return Model(
            process: ProcessesPage.row(details.summary, now),
            values: [("Input", state.input.isEmpty ? .null : .map(state.input)), ("Output", state.output)]
                .filter { !$1.isNull }.map { Value(label: $0, text: short(ProcessWords.json($1))) },
            reason: details.summary.reason,
            parentPath: details.summary.parent.map { "/processes/\($0)" },
            definitionPath: ProcessVersionsPage.path(details.summary.name, details.summary.version),
            figures: figures(details, now),
            drawing: drawing,
            drawingProblem: problem,
            steps: steps,
            signals: isOver
                ? []
                : details.definition.steps.compactMap { if case .signal(let name) = $0.work { name } else { nil } },
            newest: events.suffix(Self.mostEvents).reversed(),
            eventsNote: events.count > Self.mostEvents
                ? "The last \(Self.mostEvents) of \(Format.count(events.count)); chard process show \(id) --events has all."
                : nil,
            canOperate: canOperate,
            hasTools: canOperate || steps.contains(where: \.canDecide),
            canCancel: canOperate && !isOver && status != .undoing,
            canRetry: canOperate && [.stuck, .undoing, .failed, .cancelled].contains(status)
        )
    }

    private func step(_ step: StepDefinition, _ details: ProcessDetails, _ monitor: Monitor, _ now: Double) -> Step {
        let state = details.state.steps[step.name] ?? StepState()
        let (job, status) = (state.job, details.summary.status)
        let isProcess = step.kind == "process"
        // Waits and decisions have no page of their own.
        let called = isProcess || step.kind == "task" ? details.called(Job(step.name)) : nil
        let isOpen = job.status == .running && !status.isOver
        var (canDecide, approvers) = (false, String?.none)
        if isOpen, case .approval(let role) = step.work {
            canDecide = monitor.mayDecide(identity, for: role)
            if !canDecide { approvers = role.map(monitor.settings.access.approvers.text) }
        }
        let done = state.items.count { $0.status == .done }
        return Step(
            stepName: step.name,
            does: ProcessWords.text(step),
            statusText: ProcessWords.text(job.status)
                + (state.items.isEmpty ? "" : ", \(done) of \(state.items.count)"),
            statusClass: ProcessWords.style(job.status),
            tries: job.tries > 1 ? Format.count(job.tries) : nil,
            began: job.began.map { Format.time(Double($0) / 1000, now: now) },
            took: Self.took(job, now).map { Format.duration($0) } ?? "",
            result: state.result.isNull ? "" : short(ProcessWords.json(state.result)),
            error: short(job.error ?? ""),
            calledPath: called.map { (isProcess ? "/processes/" : "/tasks/") + $0 },
            calledText: isProcess ? "its process" : "its task",
            canDecide: canDecide,
            approvers: monitor.settings.access.approvers.roles.isEmpty ? nil : approvers,
            canSkip: canOperate && (status == .stuck || status == .undoing)
                && [.failed, .undoing, .undoResting, .resting].contains(job.status),
            canRetry: canOperate && status == .stuck && [.failed, .resting, .undoResting].contains(job.status)
        )
    }

    static func took(_ job: JobState, _ now: Double) -> Double? {
        job.began.map { max(0, (job.ended.map { Double($0) / 1000 } ?? now) - Double($0) / 1000) }
    }

    private func short(_ text: String) -> String { Format.short(text, Self.longest) }

    private func figures(_ details: ProcessDetails, _ now: Double) -> [Figure] {
        let steps = details.state.steps.values
        let done = steps.count { [.done, .skipped].contains($0.job.status) }
        let slowest = details.state.steps.compactMap { name, step in Self.took(step.job, now).map { (name, $0) } }
            .max { $0.1 < $1.1 }
        let row = ProcessesPage.row(details.summary, now)
        return [
            Figure(details.summary.status.isOver ? "Took" : "Runs for", row.took, under: "since \(row.started.text)"),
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
            return (nil, "The graph can't be drawn: \(error)")
        }
    }
}
