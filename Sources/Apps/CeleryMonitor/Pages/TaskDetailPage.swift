import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import OrderedCollections
import ProcessEngine

/// The run of one task: its attempts, its input and result, its relatives, and what can be done about it.
struct TaskDetailPage: Page {
    struct Model: Sendable {
        var run: Run
        var namesakesPath: String?
        var notes: [Note]
        var progress: ProgressBar?
        var failure: TaskFailure?
        var result: TaskResult?
        var moments: [MomentLine]
        var facts: FactGroup
        var trace: TraceLine?
        var stored: StoredResult
        var whereabouts: WhereaboutsModel?
        var stack: StackSection?
        var canStop: Bool
        var retry: RetryForm?
        var retryRefusal: String?
        var repetitions: [RepetitionLine]
        var attempted: [AttemptLog]
    }

    /// What one attempt has logged.
    struct AttemptLog: Sendable {
        /// Nil where there was only one.
        var attemptTitle: String?
        var lines: [LoggedLine]
    }

    struct LoggedLine: Sendable {
        var time: FormattedTime
        var level: String
        /// A class: nothing, `warning`, `critical`.
        var levelClass: String
        var lineText: String
    }

    struct RepetitionLine: Sendable {
        var repetitionID: String
        var repetitionPath: String
        var who: String
        var time: FormattedTime
        var isUnconfirmed: Bool
        /// nil: no event has reported the new task.
        var newState: RunState?
    }

    struct Note: Sendable {
        var noteKind: String
        var noteText: String
    }

    struct TraceLine: Sendable {
        var traceID: String
        var traceURL: String?
    }

    static let path = "/tasks/:id"
    static let template = "run-task"
    static let section: Section? = .tasks

    private let id: String
    private let view: RunView
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        id = try request.parameter("id")
        var view = RunView()
        view.page = RunView(request).page
        self.view = view
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.tasks, .every(seconds: 5)] }

    func title(_ model: Model) -> String { "\(model.run.runName) \(Format.shortID(id))" }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        var told = try await monitor.history.task(id)
        if let task = told, await monitor.discoverGroups(from: [task]) { told = try await monitor.history.task(id) }
        // One that no event has told of may be known elsewhere.
        let traces = told == nil ? await TaskTraces(of: id, monitor) : nil
        guard var task = told ?? traces?.record else { throw missing(traces) }
        let lookup = await ResultLookup(task, monitor)
        let meta = lookup.meta
        if told != nil, (try? await TaskReconciler(monitor: monitor).settle(task, with: meta)) == true {
            task = try await monitor.history.task(id) ?? task
        }
        let moments = try await monitor.history.moments(id)
        let skipped = told == nil ? try await Self.whyNeverRun(task, monitor) : nil
        // Without events, only the task's own error is withheld. Its result is what the reader has looked up.
        let isShown = told == nil && (skipped != nil || task.exception == nil)
        let redaction = monitor.redaction(for: meta).hiding(isShown ? SecretValues() : nil)
        if told == nil, redaction.lacksSecrets(of: task) { task.withholdOutput() }
        var stored = StoredResult(task, meta, lookup.problem, redaction, commands: monitor.commands)
        if skipped != nil { (task.neverRan, task.failed, stored.isSame) = (true, nil, false) }
        let isStarted = task.started != nil || task.isEnded
        var plan = canOperate ? await monitor.retryPlan(for: task, stored: meta) : nil
        // Retries are recorded with the task in the history, which prevents duplicates.
        if told == nil, plan != nil, task.isEnded { plan = .refused(RetryPlan.unreported) }
        let retry = if let plan { await RetryForm(plan, task, meta, monitor) } else { RetryForm?.none }
        let name = task.realName(moments, stored: meta) ?? task.name
        return Model(
            run: try await run(Self.whole(task, named: name, meta, monitor.redaction), name, moments, monitor, now),
            namesakesPath: task.name.map { "/tasks?name=\(Format.query($0))" },
            notes: (skipped.map { [$0] } ?? Self.untold(traces)) + stored.notes + Self.notes(task),
            progress: await ProgressBar(task, meta, monitor),
            failure: TaskFailure(task, meta, redaction),
            result: TaskResult(task, lookup, redaction),
            moments: MomentLine.all(task, moments),
            facts: Self.facts(task, monitor.queue(of: task), isTold: told != nil, now),
            trace: task.traceID.map { id in
                let url = monitor.settings.traceURL?.replacing("{trace_id}", with: Format.path(id))
                return TraceLine(traceID: id, traceURL: url)
            },
            stored: stored,
            whereabouts: isStarted ? nil : await whereabouts(traces, monitor),
            stack: await StackSection.of(task, monitor),
            canStop: canOperate && !task.isEnded && task.lost == nil,
            retry: retry,
            retryRefusal: task.isEnded || task.isOrphaned ? Self.refusal(plan) : nil,
            repetitions: try await repetitions(monitor, now),
            attempted: Self.log(try await monitor.history.lines(of: id), now)
        )
    }

    /// - Parameter name: The real name of the task.
    private func run(
        _ task: TaskRecord,
        _ name: String?,
        _ moments: [TaskMoment],
        _ monitor: Monitor,
        _ now: Double
    ) async throws -> Run {
        let state = monitor.state(of: task, now: now)
        let omitted = TaskAttempt.omitted(task, moments)
        let steps = TaskAttempt.all(task, moments.isEmpty ? task.ownMoments : moments).enumerated().map {
            place,
            attempt in
            RunStep(
                key: "attempt-\(place + 1)",
                name: "Attempt \(omitted + place + 1)",
                detail: [attempt.worker, attempt.text].compactMap { $0 }.joined(separator: " · "),
                state: attempt.state ?? state,
                spans: attempt.spans(now: now)
            )
        }
        let related = try await TaskRelatives.of(task, monitor, now: now)
        let owner = await owner(of: task, hasRelatives: !related.isEmpty, monitor)
        let start = steps.first?.start
        let took = start.flatMap { start in (task.isEnded ? task.ended : now).map { max(0, $0 - start) } }
        let facts = [
            RunFact(task.sent == nil ? "Received" : "Sent", time: start),
            RunFact(task.isEnded ? "Took" : "Age", Format.duration(took)),
            monitor.queue(of: task)?.fact, RunFact.worker(task.worker),
            RunFact("Task", name == task.name ? nil : name),
        ]
        return Run(
            crumbs: [RunLink("Tasks", "/tasks")],
            runID: id,
            runName: task.name ?? "unknown task",
            runNamePath: task.name.map(TaskNamePage.link),
            runState: state,
            apiState: task.state,
            runFacts: (facts + (task.usage?.facts ?? []) + [owner]).compactMap { $0 },
            timeline: RunTimeline(steps, noun: "Attempt", view: view, isSelectable: false),
            panels: [RunPanel.input(of: task, named: name, monitor.redaction)].compactMap { $0 },
            related: related
        )
    }

    /// The durable process or the workflow that it is a part of.
    private func owner(of task: TaskRecord, hasRelatives: Bool, _ monitor: Monitor) async -> RunFact? {
        let selected = "?step=\(Format.query(id))"
        if let key = task.processID, monitor.processes != nil {
            guard let process = await monitor.summaries(of: [key])[key] else {
                return RunFact("Process", Format.shortID(key), path: "/processes/\(Format.path(key))\(selected)")
            }
            let name = "\(process.name) \(ProcessFormat.shortID(process))"
            return RunFact("Process", name, path: ProcessFormat.path(process) + selected)
        }
        guard hasRelatives || task.groupID != nil else { return nil }
        let path = "/workflows/\(Format.path(task.workflowID))\(selected)"
        return RunFact("Workflow", Format.shortID(task.workflowID), path: path)
    }

    private static func log(_ lines: [LogLine], _ now: Double) -> [AttemptLog] {
        let attempts = Dictionary(grouping: lines, by: \.attempt).sorted { $0.key < $1.key }
        return attempts.map { attempt, lines in
            AttemptLog(
                attemptTitle: attempts.count > 1 || attempt > 0 ? "Attempt \(attempt + 1)" : nil,
                lines: lines.map { line in
                    let isGrave = ["ERROR", "CRITICAL"].contains(line.level)
                    return LoggedLine(
                        time: Format.time(line.time, now: now),
                        level: line.level,
                        levelClass: isGrave ? "critical" : line.level == "WARNING" ? "warning" : "",
                        lineText: line.text
                    )
                }
            )
        }
    }

    private func repetitions(_ monitor: Monitor, _ now: Double) async throws -> [RepetitionLine] {
        var lines: [RepetitionLine] = []
        for repetition in try await monitor.history.repetitions(of: [id])[id] ?? [] {
            lines.append(
                RepetitionLine(
                    repetitionID: repetition.newID,
                    repetitionPath: "/tasks/\(Format.path(repetition.newID))",
                    who: repetition.who,
                    time: Format.time(repetition.time, now: now),
                    isUnconfirmed: !repetition.isConfirmed,
                    newState: try await monitor.history.task(repetition.newID).map { monitor.state(of: $0, now: now) }
                )
            )
        }
        return lines
    }

    private func missing(_ traces: TaskTraces?) -> PageError {
        let text = traces.map { WhereaboutsRules.judge($0).verdict } ?? ""
        return .notFound("No events were received for task \(Format.short(id, 100)). \(text)")
    }

    private func whereabouts(_ traces: TaskTraces?, _ monitor: Monitor) async -> WhereaboutsModel {
        if let traces { return WhereaboutsModel(WhereaboutsRules.judge(traces)) }
        return WhereaboutsModel(await CeleryMonitor.whereabouts(of: id, monitor))
    }

    /// For a task without events: Celery stores FAILURE for the tasks that follow a failed one.
    private static func whyNeverRun(_ task: TaskRecord, _ monitor: Monitor) async throws -> Note? {
        if task.hasChordError {
            return Note(noteKind: "", noteText: "This task never ran, because a member of its chord failed.")
        }
        return try await monitor.history.origin(ofFailure: task).map { origin in
            Note(
                noteKind: "",
                noteText: "This task appears never to have run. It has no events, and its stored error is that of "
                    + "\(origin.name ?? "task") \(origin.id). A failed task passes its error to the rest of its chain."
            )
        }
    }

    private static func untold(_ traces: TaskTraces?) -> [Note] {
        guard let origin = traces?.origin else { return [] }
        return [Note(noteKind: "", noteText: "No events were received for this task. The details are from \(origin).")]
    }

    private static func notes(_ task: TaskRecord) -> [Note] {
        if task.state == "FAILURE", task.usage?.isOutOfMemory == true {
            return [Note(noteKind: "warning", noteText: "The task's process was killed for lack of memory.")]
        }
        if task.lost != nil {
            let text = "It was running when \(task.worker ?? "its worker") was last heard. Nothing will run it again."
            return [Note(noteKind: "warning", noteText: text)]
        }
        let text = "Its outcome is unknown. It may have finished while the monitor was not listening, have raised "
            + "Ignore, have ended with \(task.worker ?? "its worker"), or still run there unobserved."
        return task.isOrphaned && task.started != nil ? [Note(noteKind: "warning", noteText: text)] : []
    }

    /// Events tell arguments cut, and what lies deep in them not at all; the stored result may have them whole.
    private static func whole(
        _ task: TaskRecord,
        named name: String?,
        _ meta: ResultMeta?,
        _ redaction: Redaction
    ) -> TaskRecord {
        guard let extended = meta?.extended, case .array(let args) = extended.args,
            case .map(let kwargs) = extended.kwargs
        else { return task }
        func isCut(_ told: String?) -> Bool { told?.contains("...") ?? true }
        var task = task
        if isCut(task.args), !args.isEmpty {
            let list = PythonRepr.full(.array(redaction.arguments(args, of: name))).dropFirst().dropLast()
            task.args = Format.short("(\(list)\(args.count == 1 ? "," : ""))", longestArguments)
        }
        if isCut(task.kwargs), !kwargs.isEmpty {
            task.kwargs = Format.short(PythonRepr.full(redaction.value(.map(kwargs))), longestArguments)
        }
        return task
    }

    private static let longestArguments = 100_000

    private static func facts(
        _ task: TaskRecord,
        _ queue: TaskQueue?,
        isTold: Bool,
        _ now: Double
    ) -> FactGroup {
        FactGroup(
            "Details",
            [
                ("Queue", queue?.doubt == nil ? nil : queue?.text),
                ("Exchange", task.exchange == "" ? nil : task.exchange),
                ("Routing key", task.routingKey == task.queue ? nil : task.routingKey), ("Tenant", task.tenant),
                ("Sent by", task.client), ("Retries", task.retries == 0 ? nil : Format.count(task.retries)),
                ("ETA", moment(task.eta, now)),
                ("Expires", moment(task.expires, now)),
                ("Run time", Format.duration(task.runtime)),
                ("Last event", isTold ? Format.time(task.timestamp, now: now).full : nil),
            ]
        )
    }

    /// As Celery writes it, in ISO 8601; as it is when it is something else.
    private static func moment(_ text: String?, _ now: Double) -> String? {
        text.map { text in
            Timestamp(iso: text).map { Format.time($0.secondsSince1970, now: now).precise } ?? Format.short(text, 60)
        }
    }

    private static func refusal(_ plan: RetryPlan?) -> String? {
        if case .refused(let text) = plan { text } else { nil }
    }
}
