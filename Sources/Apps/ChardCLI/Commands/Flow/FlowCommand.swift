import ArgumentParser
import CeleryWorker
import ChardMonitorModel

/// `chard flow`: pauses and limits that hold tasks back.
struct FlowCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "flow",
        abstract: "Show and change limits and unique tasks.",
        discussion: """
            Flow control rules are concurrency limits, throttles, fairness, unique tasks and debouncing.

            EXAMPLES:
              # Show what is paused, and which tasks are waiting for a limit
              chard -A shop flow
              # Change a limit on all workers, and restore the configured one
              chard -A shop flow set shop.charge_card 'concurrency: {limit: 3}'
              chard -A shop flow reset shop.charge_card
            """,
        subcommands: [FlowList.self, FlowSet.self, FlowReset.self, FlowRelease.self, FlowDrop.self],
        defaultSubcommand: FlowList.self
    )
}

/// `chard flow list`: rules, pauses and held tasks.
struct FlowList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List pauses, rules set at run time, parked tasks and the claims of unique tasks."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    private static let maxClaims = 500

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }

        let flow = try celery.redactedFlow()
        let pauses = try await flow.pauses()
        let lines = try await flow.lines()
        let rules = try await FlowControl(celery).rules()

        let broker = try await celery.configuration.connectToBroker(name: "chard flow")
        let (heldTable, waitingTable) = try await Self.parkedTables(pauses: pauses, lines: lines, broker: broker)
        broker.stop()

        var rulesTable = TextTable("task", "rules")
        for rule in rules { rulesTable.add(rule.task, rule.definition) }

        // One more claim than is shown reveals whether the list is complete.
        let claims = try await flow.claims(limit: Self.maxClaims + 1)
        var claimsTable = TextTable("task", "key", "id", "state", "seconds", "queue")
        for claim in claims.prefix(Self.maxClaims) {
            let key = claim.key.isEmpty ? "-" : claim.key
            claimsTable.add(claim.task, key, claim.id, claim.state, "\(claim.age.components.seconds)", claim.queue)
        }

        show(
            pauses: FlowTables.pauses(pauses),
            held: heldTable,
            rules: rulesTable,
            waiting: waitingTable,
            claims: claimsTable
        )
        if claims.count > Self.maxClaims { output.note("only \(Self.maxClaims) claims are listed") }
    }

    /// Counts the parked tasks in the broker: those that a pause holds, and those that wait for a limit.
    private static func parkedTables(
        pauses: [Pause],
        lines: [FlowControl.Line],
        broker: any BrokerClient
    ) async throws -> (held: TextTable, waiting: TextTable) {
        var held = TextTable("pause", "waiting", "queue")
        var waiting = TextTable("task", "key", "running", "waiting", "queue")

        // The tasks of a paused queue stay in that queue.
        for pause in pauses where pause.isOfWholeQueue {
            let queue = pause.queue ?? ""
            let count = try await broker.status(of: queue)?.messages ?? 0
            held.add(pause.id, "\(count)", queue)
        }

        for line in lines {
            let count = try await broker.status(of: line.holdingQueue)?.messages ?? 0
            // The line of a pause has no task.
            guard let task = line.task else {
                if count > 0 { held.add(line.key, "\(count)", line.queue) }
                continue
            }

            if line.reason == .slot {
                waiting.add(task, line.key.isEmpty ? "-" : line.key, "\(line.running)", "\(count)", line.queue)
            } else if count > 0 {
                let key = line.key == "due" ? "(rate limit, due)" : "\(line.key) (\(line.reasonText))"
                waiting.add(task.isEmpty ? "*" : task, key.trimmed, "-", "\(count)", line.queue)
            }
        }
        return (held, waiting)
    }

    private func show(pauses: TextTable, held: TextTable, rules: TextTable, waiting: TextTable, claims: TextTable) {
        if output.json {
            let report: CeleryValue = .map([
                "pauses": pauses.value,
                "rules": rules.value,
                "waiting": waiting.value,
                "held": held.value,
                "claims": claims.value,
            ])
            return report.printAsJSON()
        }

        let sections = [
            (title: "Paused", table: pauses),
            (title: "Held by a pause", table: held),
            (title: "Set at run time", table: rules),
            (title: "Waiting for a limit", table: waiting),
            (title: "Claims of unique tasks", table: claims),
        ]
        if sections.allSatisfy(\.table.isEmpty) {
            return print("There are no pauses, parked tasks or claims.")
        }
        for (title, table) in sections where !table.isEmpty {
            print("\(title):")
            table.show(indent: "  ")
        }
    }
}

/// `chard flow set`: rules that override those of queues.yaml.
struct FlowSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Set a task's flow control rules. All workers apply them within a second.",
        discussion: """
            The rules are YAML, in the same format as under tasks: in queues.yaml: 'concurrency: {limit: 3, key: \
            customer_id}', 'unique: true', 'debounce: 5s', 'throttle: 10/s', 'fair: customer_id'. Set a rule to none \
            to disable it. These rules override those of the app and of queues.yaml until you run `chard flow reset`.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Argument(help: "The task's name, or a pattern such as shop.emails.*.")
    var task: String

    @Argument(help: "The rules, in YAML.")
    var definition: String

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let flow = try FlowControl(celery)
        try await celery.audited("flow-set", task, details: definition) { try await flow.set(task, to: definition) }
        Confirmation.show("Set the rules of \(task). They apply until you run `chard flow reset`.")
        await NameHints(celery: celery).check(task: task)
    }
}

/// `chard flow reset`: removes the overrides.
struct FlowReset: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reset",
        abstract: "Remove a task's run-time rules, so that its configured rules apply again."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Argument(help: "The task name or pattern that was passed to `chard flow set`.")
    var task: String

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let flow = try FlowControl(celery)
        try await celery.audited("flow-reset", task) {
            guard try await flow.reset(task) else {
                throw CeleryError.notRunning("no run-time rules are set for \"\(task)\"; `chard flow` lists the rules")
            }
        }
        Confirmation.show("Removed the run-time rules of \(task). Its configured rules apply again.")
    }
}

/// The table of pauses, which `chard flow` and `chard resume` share.
enum FlowTables {
    static func pauses(_ pauses: [Pause]) -> TextTable {
        var table = TextTable("id", "paused", "since", "until", "by", "reason")
        for pause in pauses {
            table.add(
                pause.id,
                pause.subject,
                pause.since.iso,
                pause.until?.iso ?? "-",
                pause.who.isEmpty ? "-" : pause.who,
                pause.reason
            )
        }
        return table
    }

    static func show(_ activePauses: [Pause], with output: JSONOption) {
        output.show(pauses(activePauses), orElse: "Nothing is paused.")
    }
}
