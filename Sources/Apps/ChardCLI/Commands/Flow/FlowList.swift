import ArgumentParser
import CeleryWorker
import ChardMonitorModel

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

        var serversTable = TextTable("server", "state", "queue")
        for (queue, servers) in try await FlowControl(celery).bottlenecks().sorted(by: { $0.key < $1.key }) {
            for bottleneck in servers { serversTable.add(bottleneck.server, bottleneck.cause.rawValue, queue) }
        }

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
            servers: serversTable,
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
            if let task = line.task {
                addRow(for: line, task: task, count: count, to: &waiting)
            } else if count > 0 {
                // The line of a pause has no task.
                held.add(line.key, "\(count)", line.queue)
            }
        }
        return (held, waiting)
    }

    /// Adds a line to the table of waiting tasks. An empty line is shown only for a concurrency limit, which also has
    /// running tasks.
    private static func addRow(for line: FlowControl.Line, task: String, count: Int, to table: inout TextTable) {
        if line.reason == .slot {
            table.add(task, line.key.isEmpty ? "-" : line.key, "\(line.running)", "\(count)", line.queue)
        } else if count > 0 {
            let key = line.key == "due" ? "(rate limit, due)" : "\(line.key) (\(line.reasonText))"
            table.add(task.isEmpty ? "*" : task, key.trimmed, "-", "\(count)", line.queue)
        }
    }

    private func show(
        pauses: TextTable,
        held: TextTable,
        rules: TextTable,
        waiting: TextTable,
        servers: TextTable,
        claims: TextTable
    ) {
        if output.json {
            let report: CeleryValue = .map([
                "pauses": pauses.value,
                "rules": rules.value,
                "waiting": waiting.value,
                "servers": servers.value,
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
            (title: "Servers that tasks wait for", table: servers),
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
