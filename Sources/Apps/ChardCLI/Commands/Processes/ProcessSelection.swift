import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import ChardServices
import Foundation
import ProcessEngine

/// The processes that a bulk command applies to, apart from the filters.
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

    func validate() throws { for id in ids { try ProcessOptions.check(id: id) } }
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
    /// For the audit log.
    var details: String
    /// What filters select without `--status`.
    var statuses: Set<ProcessState.Status>
    /// Removes processes from those that the filters found.
    var narrow: @Sendable ([ProcessSummary]) -> [ProcessSummary] = { $0 }
    var apply: @Sendable (ProcessEngine, _ id: String) async throws -> ProcessState.Status
}

extension BulkProcessCommand {
    private static var atOnce: Int { 50 }

    func run(_ change: BulkChange) async throws {
        let filter = try filter(for: change)
        try await options.withEngine { engine, celery in
            var seen = Set<String>()
            var ids = selection.ids.filter { seen.insert(ProcessID.of(task: $0)).inserted }
            if filter != nil || selection.dryRun {
                let found = try await celery.redacted(engine).summaries(find(filter, ids, change, engine))
                if selection.dryRun { return output.show(ProcessList.table(found), orElse: "No processes match.") }
                if !found.isEmpty, !selection.yes { try confirm(change.verb, found) }
                ids = found.map(\.displayID)
            }
            let apply: @Sendable (String) async throws -> ProcessState.Status = { id in
                let action = "process-\(change.verb)"
                return try await celery.audited(action, id, details: change.details, outcome: { $0.rawValue }) {
                    // The confirmation may have taken minutes, and a retry means something else after a failure.
                    if let filter, let now = try await engine.summary(of: id), !filter.statuses.contains(now.status) {
                        throw ProcessRefusal("not changed, because its status is now \(now.status.rawValue)")
                    }
                    return try await change.apply(engine, id)
                }
            }
            if selection.ids.count == 1 { return options.show(try await apply(ids[0]), of: ids[0], after: change.verb) }
            try report(ids, await Self.outcomes(ids, apply), change.verb)
        }
    }

    /// nil: the processes are named by their IDs.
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

    private func find(
        _ filter: ProcessFilter?,
        _ ids: [String],
        _ change: BulkChange,
        _ engine: ProcessEngine
    ) async throws -> [ProcessSummary] {
        var found: [ProcessSummary] = []
        guard let filter else {
            for id in ids {
                guard let summary = try await engine.summary(of: id) else { throw ProcessMissing(id: id) }
                found.append(summary)
            }
            return found
        }
        while true {
            let page = try await engine.processes(filter, after: found.last, limit: 1000)
            found += page
            if page.count < 1000 { return change.narrow(found) }
        }
    }

    private func confirm(_ verb: String, _ found: [ProcessSummary]) throws {
        let count = Self.count(found.count)
        guard isatty(STDIN_FILENO) != 0 else {
            throw ValidationError("this would \(verb) \(count); add --yes to confirm, or --dry-run to list them")
        }
        for line in ProcessList.table(found.prefix(20)).lines { StandardError.write(line) }
        if found.count > 20 { StandardError.write("and \(found.count - 20) more") }
        try FileHandle.standardError.write(contentsOf: Data("\(verb.capitalized) \(count)? [yes/no] ".utf8))
        guard readLine(strippingNewline: true)?.lowercased() == "yes" else {
            StandardError.write("Nothing was changed.")
            throw ExitCode.failure
        }
    }

    /// In the order of `ids`. Concurrent commands share a transaction.
    private static func outcomes(
        _ ids: [String],
        _ apply: @escaping @Sendable (String) async throws -> ProcessState.Status
    ) async -> [Result<ProcessState.Status, any Error>] {
        await withTaskGroup(of: (Int, Result<ProcessState.Status, any Error>).self) { group in
            var outcomes: [(Int, Result<ProcessState.Status, any Error>)] = []
            for (place, id) in ids.enumerated() {
                if place >= atOnce, let outcome = await group.next() { outcomes.append(outcome) }
                group.addTask {
                    do { return (place, .success(try await apply(id))) } catch { return (place, .failure(error)) }
                }
            }
            for await outcome in group { outcomes.append(outcome) }
            return outcomes.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    private func report(_ ids: [String], _ outcomes: [Result<ProcessState.Status, any Error>], _ verb: String) throws {
        var rows = [CeleryValue]()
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
        } else {
            print(ids.isEmpty ? "No processes match." : "Changed \(ids.count - failures) of \(Self.count(ids.count)).")
        }
        if failures > 0 { throw ExitCode.failure }
    }

    private static func count(_ count: Int) -> String { "\(count) \(count == 1 ? "process" : "processes")" }
}
