import CeleryProtocol
import CeleryWorker
import OrderedCollections

/// One task: where its time went, what it was given and gave, its family, and what can be done about it.
struct TaskDetailPage: Page {
    struct Model: Sendable {
        var line: TaskLine
        /// No event has told of it.
        var isUntold: Bool
        var notes: [Note]
        var spans: TaskSpans
        var moments: [MomentLine]
        var attempts: [AttemptLine]
        var hasAttempts: Bool
        var facts: FactGroup
        var trace: TraceLine?
        var family: [FamilyLine]
        var workflowPath: String?
        /// Why it failed.
        var reasons: [TextBlock]
        var texts: [TextBlock]
        var stored: StoredResult
        var whereabouts: WhereaboutsModel?
        var canOperate: Bool
        var isEnded: Bool
        var isRunning: Bool
        var retry: RetryPreview?
        var retryRefusal: String?
        var repetitions: [RepetitionLine]
        var attempted: [AttemptLog]
    }

    /// What one try has logged.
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
        /// Of the new task; nil: no event has told of it.
        var newState: String?
        var newClass: String?
    }

    struct Note: Sendable {
        var noteKind: String
        var noteText: String
    }

    struct TraceLine: Sendable {
        var traceID: String
        var traceURL: String?
    }

    struct TextBlock: Sendable {
        var blockTitle: String
        var blockText: String
        /// Of a traceback.
        var lines: [CodeLine] = []
    }

    struct CodeLine: Sendable {
        /// With its end.
        var code: String
        /// It is of a library, not of the task's own program.
        var isForeign: Bool
    }

    struct FamilyLine: Sendable {
        var relation: String
        var task: TaskLine?
        var familyID: String
        var familyPath: String
    }

    struct RetryPreview: Sendable {
        var previewName: String
        /// Nil: it is not known, and asked for.
        var previewQueue: String?
        var queueQuestion: QueueQuestion?
        var previewArguments: String
        var previewKeywords: String
        var previewOrigin: String
    }

    struct QueueQuestion: Sendable {
        var queueGuess: String
        var queueChoices: [String]
    }

    static let path = "/tasks/:id"
    static let template = "task"
    static let section: Section? = .tasks

    /// Tasks of its workflow that are looked at for children.
    private static let mostRelatives = 500
    private static let mostChildren = 50

    private let id: String
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        id = try request.parameter("id")
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.tasks, .every(seconds: 5)] }

    func title(_ model: Model) -> String { "\(model.line.taskName) \(model.line.shortID)" }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        let told = try await monitor.history.task(id)
        // One that no event has told of may be known elsewhere.
        let traces = told == nil ? await TaskTraces(of: id, monitor) : nil
        guard let task = told ?? traces?.record else { throw missing(traces) }
        let redaction = Redaction(monitor.settings.redactedFields)
        let moments = try await monitor.history.moments(id)
        let (meta, problem) = await stored(monitor)
        let stored = StoredResult(task, meta, problem, redaction)
        let isStarted = task.started != nil || task.isEnded
        let repetition: Result<TaskRepetition, PageError> = Result { () throws(PageError) in
            try TaskRepetition(task, stored: meta)
        }
        var retry: RetryPreview?
        if canOperate, case .success(let repetition) = repetition {
            let queue = await monitor.retryQueue(of: task, meta, waits: false)
            retry = Self.preview(repetition, queue, redaction)
        }
        let texts = Self.texts(Self.whole(task, meta, redaction))
        let family = try await family(task, monitor, now)
        return Model(
            line: TaskLine(task, now: now),
            isUntold: told == nil,
            notes: Self.untold(traces) + stored.notes + Self.notes(task, monitor, now),
            spans: TaskSpans(task, now: now),
            moments: MomentLine.all(task, moments),
            attempts: AttemptLine.all(moments),
            hasAttempts: moments.count { $0.type == "task-started" } > 1 || task.retries > 0,
            facts: Self.facts(task, monitor.queue(of: task), stored, isTold: told != nil, now),
            trace: task.traceID.map { id in
                let url = monitor.settings.traceURL?.replacing("{trace_id}", with: Format.path(id))
                return TraceLine(traceID: id, traceURL: url)
            },
            family: family,
            workflowPath: family.isEmpty ? nil : "/workflows/\(Format.path(task.workflowID))",
            reasons: texts.filter { Self.reasons.contains($0.blockTitle) }.map { block in
                var block = block
                if block.blockTitle == "Traceback" { block.lines = Self.lines(block.blockText) }
                return block
            },
            texts: texts.filter { !Self.reasons.contains($0.blockTitle) },
            stored: stored,
            whereabouts: isStarted ? nil : await whereabouts(traces, monitor),
            canOperate: canOperate,
            isEnded: task.isEnded,
            isRunning: task.state == "STARTED",
            retry: retry,
            retryRefusal: Self.refusal(repetition),
            repetitions: try await repetitions(monitor, now),
            attempted: Self.log(try await monitor.history.lines(of: id), now)
        )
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
            let new = try await monitor.history.task(repetition.newID)
            lines.append(
                RepetitionLine(
                    repetitionID: repetition.newID,
                    repetitionPath: "/tasks/\(Format.path(repetition.newID))",
                    who: repetition.who,
                    time: Format.time(repetition.time, now: now),
                    newState: new?.state,
                    newClass: new.map { Format.stateClass($0.state) }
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

    private static func untold(_ traces: TaskTraces?) -> [Note] {
        guard let origin = traces?.origin else { return [] }
        return [Note(noteKind: "", noteText: "No events were received for this task. The details are from \(origin).")]
    }

    private func stored(_ monitor: Monitor) async -> (ResultMeta?, String?) {
        do {
            return (try await monitor.storedResult(id), nil)
        } catch let error as MonitorError {
            return (nil, "\(error)")
        } catch {
            return (nil, "Cannot query the result backend: \(error)")
        }
    }

    private func family(_ task: TaskRecord, _ monitor: Monitor, _ now: Double) async throws -> [FamilyLine] {
        let relatives = try await monitor.history.workflow(id, limit: Self.mostRelatives)
        let known = Dictionary(relatives.map { ($0.id, $0) }, uniquingKeysWith: { $1 })
        func line(_ relation: String, _ id: String, name: String? = nil) -> FamilyLine {
            FamilyLine(
                relation: relation,
                task: known[id].map { TaskLine($0, now: now) },
                familyID: name ?? id,
                familyPath: "/tasks/\(Format.path(id))"
            )
        }
        let members = relatives.filter { $0.chordID == id }
        var lines: [FamilyLine] = []
        if members.isEmpty {
            if let root = task.rootID, root != id { lines.append(line("root", root)) }
            if let parent = task.parentID, parent != task.rootID { lines.append(line("parent", parent)) }
        }
        lines += members.prefix(Self.mostChildren).map { line("member", $0.id) }
        if members.isEmpty, let culprit = Self.culprit(task) { lines.append(line("failed member", culprit)) }
        let group = relatives.filter { $0.groupID == task.groupID && $0.id != id }
        if task.groupID != nil, members.isEmpty { lines += group.prefix(Self.mostChildren).map { line("same group", $0.id) } }
        if let body = task.chordID { lines.append(line("followed by", body, name: task.chordTask)) }
        let children = relatives.filter { $0.parentID == id && $0.id != id && $0.id != task.chordID }
        return lines + children.prefix(Self.mostChildren).map { line("child", $0.id) }
    }

    /// The member for which a chord's body did not run, as Celery writes it: `ChordError("Dependency ID raised …")`.
    private static func culprit(_ task: TaskRecord) -> String? {
        guard let text = task.exception, let found = text.firstMatch(of: /Dependency ([0-9a-f-]{36}) raised/) else { return nil }
        return String(found.1)
    }

    private static func notes(_ task: TaskRecord, _ monitor: Monitor, _ now: Double) -> [Note] {
        if task.isOrphaned {
            return [
                Note(
                    noteKind: "warning",
                    noteText:
                        "\(task.worker ?? "Its worker") is offline or no longer has this task, so no final event "
                        + "will arrive. The message was requeued, or the result is already stored."
                )
            ]
        }
        guard !task.isEnded, task.started != nil, let name = task.worker else { return [] }
        guard let worker = monitor.fleet.worker(name) else { return [] }
        guard !worker.isAlive else { return [] }
        let heard = Format.ago(now - worker.lastHeard)
        return [
            Note(
                noteKind: "warning",
                noteText:
                    "\(name) started this task and was last seen \(heard). If the worker is lost, the broker "
                    + "will requeue the message when it detects the lost connection."
            )
        ]
    }

    /// What events say of something that is not there.
    private static let unsaid: Set = ["Keyword arguments {}", "Exception None", "Traceback None"]

    /// Events tell arguments cut, and what lies deep in them not at all; the stored result may have them whole.
    private static func whole(_ task: TaskRecord, _ meta: ResultMeta?, _ redaction: Redaction) -> TaskRecord {
        guard let extended = meta?.extended, case .array(let args) = extended.args, case .map(let kwargs) = extended.kwargs
        else { return task }
        func isCut(_ told: String?) -> Bool { told?.contains("...") ?? true }
        var task = task
        if isCut(task.args), !args.isEmpty {
            let list = PythonRepr.full(redaction.value(.array(args))).dropFirst().dropLast()
            task.args = Format.short("(\(list)\(args.count == 1 ? "," : ""))", longestArguments)
        }
        if isCut(task.kwargs), !kwargs.isEmpty {
            task.kwargs = Format.short(PythonRepr.full(redaction.value(.map(kwargs))), longestArguments)
        }
        return task
    }

    private static let longestArguments = 100_000

    private static let reasons: Set = ["Exception", "Traceback"]

    private static func texts(_ task: TaskRecord) -> [TextBlock] {
        [
            ("Arguments", task.args), ("Keyword arguments", task.kwargs), ("Result", task.result),
            ("Exception", task.exception), ("Traceback", task.traceback),
        ].compactMap { title, text in
            guard let text, !text.isEmpty, !unsaid.contains("\(title) \(text)") else { return nil }
            return TextBlock(blockTitle: title, blockText: text)
        }
    }

    /// Lines of frames in libraries stand back behind the others.
    private static func lines(_ traceback: String) -> [CodeLine] {
        var isForeign = false
        return traceback.split(separator: "\n", omittingEmptySubsequences: false).map { line in
            if line.hasPrefix("  File \"") {
                isForeign = ["/site-packages/", "/dist-packages/", "/lib/python"].contains { line.contains($0) }
            } else if !line.hasPrefix("  ") {
                isForeign = false
            }
            return CodeLine(code: line + "\n", isForeign: isForeign)
        }
    }

    private static func facts(
        _ task: TaskRecord,
        _ queue: TaskQueue?,
        _ stored: StoredResult,
        isTold: Bool,
        _ now: Double
    ) -> FactGroup {
        FactGroup(
            "Details",
            [
                ("Queue", queue?.text),
                ("Exchange", task.exchange.map { $0.isEmpty ? "(default)" : $0 }),
                ("Routing key", task.routingKey), ("Tenant", task.tenant), ("Sent by", task.client),
                ("Retries", Format.count(task.retries)), ("ETA", moment(task.eta, now)),
                ("Expires", moment(task.expires, now)),
                ("Run time", Format.duration(task.runtime)),
                ("Clock", task.clock == 0 ? nil : Format.count(task.clock)),
                ("Last event", isTold ? Format.time(task.timestamp, now: now).full : nil),
                ("Result backend", stored.isSame ? "matches the events" : nil),
            ]
        )
    }

    /// As Celery writes it, in ISO 8601; as it is when it is something else.
    private static func moment(_ text: String?, _ now: Double) -> String? {
        text.map { text in
            Timestamp(iso: text).map { Format.time($0.secondsSince1970, now: now).precise } ?? Format.short(text, 60)
        }
    }

    private static func refusal(_ repetition: Result<TaskRepetition, PageError>) -> String? {
        guard case .failure(.badRequest(let text)) = repetition else { return nil }
        return text
    }

    private static func preview(
        _ repetition: TaskRepetition,
        _ queue: RetryQueue,
        _ redaction: Redaction
    ) -> RetryPreview {
        let shown = redaction.value(.map(repetition.kwargs)).mapValue ?? [:]
        var question: QueueQuestion?
        if case .unknown(let guess, let choices) = queue {
            question = QueueQuestion(queueGuess: guess ?? "", queueChoices: Array(choices.prefix(200)))
        }
        return RetryPreview(
            previewName: repetition.name,
            previewQueue: queue.known,
            queueQuestion: question,
            previewArguments: PythonRepr.arguments(repetition.args.map { redaction.value($0) }, maxLength: 2000),
            previewKeywords: PythonRepr.keywords(shown, maxLength: 2000),
            previewOrigin: repetition.origin
        )
    }
}
