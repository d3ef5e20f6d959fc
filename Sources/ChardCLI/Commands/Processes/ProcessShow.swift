import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process list`: processes, the newest first.
struct ProcessList: ProcessSubcommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "Show processes, the newest first.")

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "Of this name. Default: all.")
    var name: String?

    @Option(
        help:
            "In these states, separated by commas: queued, running, undoing, stuck, completed, failed, cancelled, undone."
    )
    var status: String?

    @Option(help: "Of this project.")
    var project: String?

    @Option(help: "Of this version.")
    var version: String?

    @Option(
        name: .customLong("where"),
        help: ArgumentHelp(
            "Whose input says this: customer_id=42, order.lines.0.id=7. Several must all hold.",
            valueName: "name=value"
        )
    )
    var conditions: [String] = []

    @Option(help: "Started within this time: 30m, 2h, 7d.")
    var newerThan: Seconds?

    @Option(help: "How many at most.")
    var limit = 50

    func run() async throws {
        guard (1...10_000).contains(limit) else { throw ValidationError("--limit must be 1 to 10000") }
        if version != nil, name == nil { throw ValidationError("--version needs the name of a process") }
        var filter = ProcessFilter()
        (filter.name, filter.project, filter.version) = (name, project, version)
        filter.inputs = try conditions.map { text in
            if let condition = InputCondition(text) { return condition }
            throw ValidationError("--where must name an input and its value, as in customer_id=42, not \"\(text)\"")
        }
        filter.statuses = try ProcessOptions.statuses(status)
        filter.startedAfter = newerThan.map { Timestamp.fromNow(.zero - $0.duration) }
        try await options.withEngine { engine, _ in
            var table = TextTable("id", "process", "version", "status", "started", "ended", "reason")
            for one in try await engine.processes(filter, limit: limit) {
                let ended = one.ended?.iso ?? "-"
                table.add(
                    one.id,
                    one.name,
                    one.version,
                    one.status.rawValue,
                    one.started.iso,
                    ended,
                    String((one.reason ?? "").prefix(100))
                )
            }
            options.output.show(table, orElse: "No processes.")
        }
    }
}

/// `chard process show`: one process with its steps.
struct ProcessShow: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a process, its steps, and what has happened."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument

    @Flag(help: "All that has happened, instead of the steps.")
    var events = false

    func run() async throws {
        let details = try await options.withEngine { engine, _ in try await engine.process(process.id) }
        guard let details else { throw ProcessMissing(id: process.id) }
        if options.output.json { return Self.value(details).printAsJSON() }
        let summary = details.summary
        print(
            "\(details.definition.title)  \(summary.status.rawValue)  since \((summary.ended ?? summary.started).iso)"
        )
        if let reason = summary.reason { print(reason) }
        (events ? Self.events(details) : Self.steps(details)).show()
    }

    private static func steps(_ details: ProcessDetails) -> TextTable {
        var table = TextTable("step", "kind", "status", "tries", "seconds", "result")
        for step in details.definition.steps {
            let known = details.state.steps[step.name] ?? StepState()
            let job = known.job
            let seconds = job.began.map { began in
                "\(Double((job.ended ?? Int(details.summary.changed.microsecondsSince1970 / 1000)) - began) / 1000)"
            }
            table.add(
                step.name,
                step.kind,
                job.status.rawValue,
                "\(job.tries)",
                seconds ?? "-",
                String((job.error ?? json(known.result)).prefix(100))
            )
        }
        return table
    }

    private static func events(_ details: ProcessDetails) -> TextTable {
        var table = TextTable("time", "event", "step", "what")
        for change in details.changes {
            for event in change.events {
                let what = event.text ?? event.status?.rawValue ?? event.value.map(json) ?? ""
                table.add(change.time.iso, event.kind.rawValue, event.job?.description ?? "", String(what.prefix(100)))
            }
        }
        return table
    }

    private static func json(_ value: CeleryValue) -> String {
        String(decoding: JSONWriter.bytes(value), as: UTF8.self)
    }

    private static func value(_ details: ProcessDetails) -> CeleryValue {
        let summary = details.summary
        func text(_ text: String?) -> CeleryValue { text.map(CeleryValue.string) ?? .null }
        let changes: [CeleryValue] = details.changes.map { change in
            ["time": .string(change.time.iso), "events": .array(change.events.map(\.json))]
        }
        return .map([
            "id": .string(summary.id), "process": .string(summary.name), "version": .string(summary.version),
            "project": text(summary.project), "parent": text(summary.parent),
            "status": .string(summary.status.rawValue),
            "started": .string(summary.started.iso), "ended": text(summary.ended?.iso), "reason": text(summary.reason),
            "state": details.state.json, "changes": .array(changes),
        ])
    }
}
