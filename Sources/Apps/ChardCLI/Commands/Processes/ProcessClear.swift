import ArgumentParser
import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process clear`: deletes the history of processes that have ended.
struct ProcessClear: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "clear",
        abstract: "Delete ended processes and their history.",
        discussion: """
            Subprocesses are deleted with their parent. Unfinished processes and their subprocesses are kept. To \
            delete history automatically, set processes.keep.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "Only processes with this name.")
    var name: String?

    @Option(help: "Only processes that ended longer ago than this, for example 90d or 12h.")
    var olderThan: Seconds

    @Option(help: "Only these statuses, separated by commas: completed, failed, cancelled, undone.")
    var status: String?

    @Option(help: "Only this project.")
    var project: String?

    @Flag(help: "Count the processes without deleting them.")
    var dryRun = false

    func run() async throws {
        let filter = try filter()
        let details = [olderThan.defaultValueDescription, status, project].compactMap(\.self).joined(separator: " ")

        try await options.withEngine { engine, celery in
            let count: Int
            if dryRun {
                count = try await engine.clear(filter, isDryRun: true)
            } else {
                count = try await celery.audited("process-clear", name ?? "all", details: details) {
                    try await engine.clear(filter)
                }
            }

            if options.output.json { return CeleryValue.map(["processes": .int(count)]).printAsJSON() }
            let noun = count == 1 ? "process" : "processes"
            print("\(count) \(noun) \(dryRun ? "would be " : "")cleared")
        }
    }

    private func filter() throws -> HistoryFilter {
        var filter = HistoryFilter(olderThan: olderThan.duration)
        filter.name = name
        filter.project = project
        filter.statuses = try ProcessOptions.statuses(status)
        if let unfinished = filter.statuses.first(where: { !$0.isOver }) {
            throw ValidationError("a process that is \(unfinished.rawValue) has not ended, so it cannot be cleared")
        }
        return filter
    }
}
