import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import ProcessEngine

/// `chard process show`: prints one process's status, and its steps or its events.
struct ProcessShow: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a process with its steps or its history."
    )
    /// How many attempts are listed below the table of steps.
    private static let maxAttempts = 50
    /// The lengths at which a field of the header, a step's result and the text of an event are cut.
    private static let maxFieldLength = 300
    private static let maxResultLength = 100
    private static let maxEventLength = 200

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument

    @Flag(help: "Show the history instead of the steps.")
    var events = false

    func run() async throws {
        let (details, parent) = try await options.withEngine { engine, celery in
            guard let details = try await celery.redacted(engine).process(process.id) else {
                throw ProcessMissing(id: process.id)
            }
            return (details, try await engine.parentID(of: details.summary))
        }
        if output.json { return Self.value(details, parent: parent).printAsJSON() }

        Self.showHeader(details, parent: parent)
        print()
        if events {
            Self.eventsTable(details).show()
        } else {
            let end = details.summary.ended ?? .fromNow(.zero)
            let steps = details.steps
            Self.stepsTable(steps, nowMilliseconds: Int(end.microsecondsSince1970 / 1000)).show()
            Self.showAttempts(steps)
        }
    }

    private static func showHeader(_ details: ProcessDetails, parent: String?) {
        let summary = details.summary
        let state = details.state
        let since = summary.ended ?? summary.started
        print("\(details.definition.title)  \(summary.status.rawValue)  since \(since.iso)")
        if let reason = summary.reason { print(reason) }

        let fields = [
            ("id", summary.displayID),
            ("parent", parent),
            ("project", summary.project),
            ("error type", state.errorType?.name),
            ("output", state.output.isNull ? nil : ProcessText.json(state.output)),
        ]
        for case (let name, let text?) in fields { print("\(name): \(ProcessText.line(text, maxFieldLength))") }
    }

    private static func stepsTable(_ steps: [StepReport], nowMilliseconds: Int) -> TextTable {
        var table = TextTable("step", "kind", "status", "tries", "seconds", "queue", "task or subprocess", "result")
        for step in steps {
            let job = step.state.job
            let error = step.error.map { ProcessText.error($0, type: step.undoError == nil ? job.errorType : nil) }
            let milliseconds = job.began.map { began in max(0, (job.ended ?? nowMilliseconds) - began) }
            table.add(
                step.name,
                step.definition.kind + (step.definition.isFinally ? " (finally)" : ""),
                ([job.status.rawValue] + step.remarks).joined(separator: ", "),
                "\(job.tries)",
                milliseconds.map { "\(Double($0) / 1000)" } ?? "-",
                step.queue ?? "-",
                step.calledID ?? "-",
                ProcessText.line(error ?? ProcessText.json(step.state.result), maxResultLength)
            )
        }
        return table
    }

    /// Prints the attempts that the table of steps cannot name: items, retries and rounds.
    private static func showAttempts(_ steps: [StepReport]) {
        let attempts = steps.filter { $0.definition.each != nil || $0.attempts.count > 1 }.flatMap(\.attempts)
        guard !attempts.isEmpty else { return }

        var table = TextTable("attempt of", "task or subprocess", "outcome")
        let shown = StepReport.Attempt.mostRelevant(attempts, limit: maxAttempts)
        for attempt in shown { table.add(attempt.job.description, attempt.id, attempt.text) }
        print()
        table.show()
        if attempts.count > shown.count { print("\(shown.count) of \(attempts.count) attempts; --json lists all") }
    }

    private static func eventsTable(_ details: ProcessDetails) -> TextTable {
        var table = TextTable("time", "event", "step", "what")
        for change in details.changes {
            let time = Int(change.time.microsecondsSince1970 / 1000)
            for event in change.events {
                let text = ProcessText.line(ProcessText.text(event, in: details.definition, at: time), maxEventLength)
                table.add(change.time.iso, event.kind.rawValue, event.job?.description ?? "", text)
            }
        }
        return table
    }

    /// The process as `--json` prints it.
    private static func value(_ details: ProcessDetails, parent: String?) -> CeleryValue {
        let summary = details.summary
        func text(_ text: String?) -> CeleryValue { text.map(CeleryValue.string) ?? .null }
        let changes: [CeleryValue] = details.changes.map { change in
            ["time": .string(change.time.iso), "events": .array(change.events.map(\.json))]
        }
        return .map([
            "id": .string(summary.displayID),
            "process": .string(summary.name),
            "version": .string(summary.version),
            "project": text(summary.project),
            "parent": text(parent),
            "status": .string(summary.status.rawValue),
            "started": .string(summary.started.iso),
            "ended": text(summary.ended?.iso),
            "reason": text(summary.reason),
            "error_type": text(details.state.errorType?.name),
            "steps": .map(CeleryMap(uniqueKeysWithValues: details.steps.map { ($0.name, $0.json) })),
            "state": details.state.json,
            "changes": .array(changes),
        ])
    }
}
