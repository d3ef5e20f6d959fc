import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import ChardServices
import Foundation
import ProcessEngine

/// The arguments that select a bulk command's processes by ID or name, and those for its confirmation.
struct ProcessSelection: ParsableArguments {
    @Argument(help: "Process IDs. Without them, the filters select the processes.")
    var ids: [String] = []

    @Option(help: "Only processes with this name.")
    var name: String?

    @Flag(help: "List the selected processes without changing them.")
    var dryRun = false

    @Flag(
        name: [.customShort("y"), .long, .customShort("f"), .customLong("force")],
        help: "Do not ask for confirmation."
    )
    var yes = false

    func validate() throws {
        for id in ids { try ProcessOptions.check(id: id) }
    }
}

/// A subcommand that changes one process or many.
protocol BulkProcessCommand: ProcessSubcommand {
    var selection: ProcessSelection { get }
    var filters: ProcessFilterOptions { get }
}

/// What a bulk command does to each process.
struct BulkChange: Sendable {
    /// The name of the command, for example `cancel`.
    var verb: String
    /// Further information for the audit log.
    var details: String
    /// The statuses that filters select without `--status`.
    var statuses: Set<ProcessState.Status>
    /// Removes the processes that should be skipped from those that the filters have found.
    var narrow: @Sendable ([ProcessSummary]) -> [ProcessSummary] = { $0 }
    /// Changes one process, and returns its new status.
    var apply: @Sendable (ProcessEngine, _ id: String) async throws -> ProcessState.Status
}

extension BulkProcessCommand {
    private typealias Outcome = Result<ProcessState.Status, any Error>

    private static var maxConcurrentChanges: Int { 50 }
    private static var pageSize: Int { 1000 }
    /// How many processes a request for confirmation lists.
    private static var previewLength: Int { 20 }

    /// Selects the processes, asks for confirmation if filters have selected them, changes them, and reports the
    /// outcome.
    func run(_ change: BulkChange) async throws {
        let filter = try filter(for: change)
        try await options.withEngine { engine, celery in
            var seenIDs: Set<String> = []
            var ids = selection.ids.filter { seenIDs.insert(ProcessID.of(task: $0)).inserted }

            if filter != nil || selection.dryRun {
                let summaries =
                    if let filter {
                        change.narrow(try await Self.processes(matching: filter, in: engine))
                    } else {
                        try await Self.processes(withIDs: ids, in: engine)
                    }
                let selected = try await celery.redacted(engine).summaries(summaries)
                if selection.dryRun { return output.show(ProcessList.table(selected), orElse: "No processes match.") }
                if !selected.isEmpty, !selection.yes { try confirm(change.verb, of: selected) }
                ids = selected.map(\.displayID)
            }

            let apply: @Sendable (String) async throws -> ProcessState.Status = { id in
                let action = "process-\(change.verb)"
                return try await celery.audited(action, id, details: change.details, outcome: { $0.rawValue }) {
                    // The confirmation may have taken minutes, and a retry means something else after a failure.
                    if let filter, let current = try await engine.summary(of: id),
                        !filter.statuses.contains(current.status)
                    {
                        throw ProcessRefusal("not changed, because its status is now \(current.status.rawValue)")
                    }
                    return try await change.apply(engine, id)
                }
            }

            if selection.ids.count == 1 {
                options.show(try await apply(ids[0]), of: ids[0], after: change.verb)
            } else {
                try report(await Self.outcomes(of: apply, on: ids), for: ids, verb: change.verb)
            }
        }
    }

    /// Returns the filter that selects the processes, or nil if they are named by their IDs.
    private func filter(for change: BulkChange) throws -> ProcessFilter? {
        let hasFilters = selection.name != nil || !filters.isEmpty
        guard selection.ids.isEmpty else {
            if hasFilters { throw ValidationError("pass either process IDs or filters, not both") }
            return nil
        }
        guard hasFilters else {
            throw ValidationError("pass the ID of a process to \(change.verb), or a filter such as --name or --status")
        }

        var filter = try filters.filter(name: selection.name)
        if filter.statuses.isEmpty { filter.statuses = change.statuses }
        return filter
    }

    private static func processes(withIDs ids: [String], in engine: ProcessEngine) async throws -> [ProcessSummary] {
        var processes: [ProcessSummary] = []
        for id in ids {
            guard let summary = try await engine.summary(of: id) else { throw ProcessMissing(id: id) }
            processes.append(summary)
        }
        return processes
    }

    private static func processes(
        matching filter: ProcessFilter,
        in engine: ProcessEngine
    ) async throws -> [ProcessSummary] {
        var processes: [ProcessSummary] = []
        while true {
            let page = try await engine.processes(filter, after: processes.last, limit: pageSize)
            processes += page
            if page.count < pageSize { return processes }
        }
    }

    /// Lists the first processes, asks the user, and throws unless the reply is "yes".
    private func confirm(_ verb: String, of processes: [ProcessSummary]) throws {
        let count = Self.countText(processes.count)
        guard isatty(STDIN_FILENO) != 0 else {
            throw ValidationError("this would \(verb) \(count); add --yes to confirm, or --dry-run to list them")
        }

        for line in ProcessList.table(processes.prefix(Self.previewLength)).lines { StandardError.write(line) }
        if processes.count > Self.previewLength {
            StandardError.write("and \(processes.count - Self.previewLength) more")
        }

        try FileHandle.standardError.write(contentsOf: Data("\(verb.capitalized) \(count)? [yes/no] ".utf8))
        guard readLine(strippingNewline: true)?.lowercased() == "yes" else {
            StandardError.write("Nothing was changed.")
            throw ExitCode.failure
        }
    }

    /// Applies a change to many processes, and returns the outcomes in the order of `ids`. The changes run
    /// concurrently, because concurrent commands share a transaction.
    private static func outcomes(
        of apply: @escaping @Sendable (String) async throws -> ProcessState.Status,
        on ids: [String]
    ) async -> [Outcome] {
        await withTaskGroup(of: (index: Int, outcome: Outcome).self) { group in
            var finished: [(index: Int, outcome: Outcome)] = []
            for (index, id) in ids.enumerated() {
                if index >= maxConcurrentChanges, let next = await group.next() { finished.append(next) }
                group.addTask {
                    do {
                        return (index, .success(try await apply(id)))
                    } catch {
                        return (index, .failure(error))
                    }
                }
            }
            for await next in group { finished.append(next) }
            return finished.sorted { $0.index < $1.index }.map(\.outcome)
        }
    }

    /// Prints the outcomes, and throws if any change has failed.
    private func report(_ outcomes: [Outcome], for ids: [String], verb: String) throws {
        var rows: [CeleryValue] = []
        var failures = 0
        for (id, outcome) in zip(ids, outcomes) {
            switch outcome {
            case .success(let status):
                rows.append(["id": .string(id), "status": .string(status.rawValue), "error": nil])
            case .failure(let error):
                failures += 1
                rows.append(["id": .string(id), "status": nil, "error": .string("\(error)")])
                StandardError.write("error: cannot \(verb) \(id): \(ProcessText.line("\(error)", 1000))")
            }
        }

        if output.json {
            CeleryValue.array(rows).printAsJSON()
        } else if ids.isEmpty {
            print("No processes match.")
        } else {
            print("Changed \(ids.count - failures) of \(Self.countText(ids.count)).")
        }
        if failures > 0 { throw ExitCode.failure }
    }

    private static func countText(_ count: Int) -> String { "\(count) \(count == 1 ? "process" : "processes")" }
}
