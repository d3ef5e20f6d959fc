import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import ChardServices
import ProcessEngine

/// `chard process list`: shows one page of the processes that match the filters.
struct ProcessList: ProcessSubcommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List processes, newest first.")

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "Only processes with this name.")
    var name: String?

    @OptionGroup var filters: ProcessFilterOptions

    @Option(help: "The maximum number of processes to list.")
    var limit = 50

    @Option(help: ArgumentHelp("Continue a list after this process.", valueName: "id"))
    var after: String?

    func run() async throws {
        guard (1...10_000).contains(limit) else { throw ValidationError("--limit must be 1 to 10000") }
        let filter = try filters.filter(name: name)
        try await options.withEngine { engine, celery in
            var previous: ProcessSummary?
            if let after {
                previous = try await engine.summary(of: after)
                if previous == nil { throw ProcessMissing(id: after) }
            }

            // One more process than is shown reveals whether the list is complete.
            let processes = try await celery.redacted(engine).processes(filter, after: previous, limit: limit + 1)
            output.show(Self.table(processes.prefix(limit)), orElse: "No processes.")
            if processes.count > limit {
                let next = processes[limit - 1].id
                StandardError.write("note: more than \(limit) processes match; raise --limit, or add --after \(next)")
            }
        }
    }

    static func table(_ processes: some Sequence<ProcessSummary>) -> TextTable {
        var table = TextTable("id", "process", "version", "status", "started", "ended", "reason")
        for process in processes {
            table.add(
                process.displayID,
                process.name,
                process.version,
                process.status.rawValue,
                process.started.iso,
                process.ended?.iso ?? "-",
                ProcessText.line(process.reason ?? "", 100)
            )
        }
        return table
    }
}
