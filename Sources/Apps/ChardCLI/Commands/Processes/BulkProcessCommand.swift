import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import ChardServices
import Foundation
import ProcessEngine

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

    /// Changes one process with an entry in the audit log, unless it no longer has a status that the filter selects.
    fileprivate func applyAudited(
        to id: String,
        selectedBy filter: ProcessFilter?,
        in engine: ProcessEngine,
        celery: Celery
    ) async throws -> ProcessState.Status {
        try await celery.audited("process-\(verb)", id, details: details, outcome: \.rawValue) {
            // The confirmation may have taken minutes, and a retry means something else after a failure.
            if let filter, let status = try await engine.summary(of: id)?.status, !filter.statuses.contains(status) {
                throw ProcessRefusal("not changed, because its status is now \(status.rawValue)")
            }
            return try await apply(engine, id)
        }
    }
}

extension BulkProcessCommand {
    private typealias Outcome = Result<ProcessState.Status, any Error>

    private static var maxConcurrentChanges: Int { 50 }
    private static var pageSize: Int { 1000 }
    /// How many processes a request for confirmation lists.
    private static var previewLength: Int { 20 }
    private static var maxErrorLength: Int { 1000 }

    /// Selects the processes, asks for confirmation if filters have selected them, changes them, and reports the
    /// outcome.
    func run(_ change: BulkChange) async throws {
        let filter = try filter(for: change)
        try await options.withEngine { engine, celery in
            if selection.dryRun {
                let selected = try await select(by: filter, for: change, in: engine, celery: celery)
                return output.show(ProcessList.table(selected), orElse: "No processes match.")
            }

            var ids = uniqueIDs
            if filter != nil {
                let selected = try await select(by: filter, for: change, in: engine, celery: celery)
                if !selected.isEmpty, !selection.yes { try confirm(change.verb, of: selected) }
                ids = selected.map(\.displayID)
            }

            let apply: @Sendable (String) async throws -> ProcessState.Status = { id in
                try await change.applyAudited(to: id, selectedBy: filter, in: engine, celery: celery)
            }
            if selection.ids.count == 1 {
                options.show(try await apply(ids[0]), of: ids[0], after: change.verb)
            } else {
                try report(await Self.outcomes(of: apply, on: ids), for: ids, verb: change.verb)
            }
        }
    }

    /// The IDs on the command line, with each process only once.
    private var uniqueIDs: [String] {
        var seenIDs: Set<String> = []
        return selection.ids.filter { seenIDs.insert(ProcessID.of(task: $0)).inserted }
    }

    /// Reads the processes that the filter selects, or without one those that are named. They are redacted for display.
    private func select(
        by filter: ProcessFilter?,
        for change: BulkChange,
        in engine: ProcessEngine,
        celery: Celery
    ) async throws -> [ProcessSummary] {
        let summaries: [ProcessSummary]
        if let filter {
            summaries = change.narrow(try await Self.processes(matching: filter, in: engine))
        } else {
            summaries = try await Self.processes(withIDs: uniqueIDs, in: engine)
        }
        return try await celery.redacted(engine).summaries(summaries)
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
                StandardError.write("error: cannot \(verb) \(id): \(ProcessText.line("\(error)", Self.maxErrorLength))")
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
