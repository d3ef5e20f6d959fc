import ArgumentParser
import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process clear`: takes old processes out of the history.
struct ProcessClear: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "clear",
        abstract: "Remove processes that ended long ago, with all that is known of them.",
        discussion: """
            Parts go with the process that they belong to. What is not over stays, and so do the parts of what is not over. \
            processes.keep does it all the time.
            """
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "Of this name. Default: all.")
    var name: String?

    @Option(help: "Those that ended longer ago: 90d, 12h.")
    var olderThan: Seconds

    @Option(help: "Those that ended so, separated by commas: completed, failed, cancelled, undone.")
    var status: String?

    @Option(help: "Of this project.")
    var project: String?

    @Flag(help: "Only say how many they are.")
    var dryRun = false

    func run() async throws {
        let (filter, words) = (try filter(), [olderThan.defaultValueDescription, status, project].compactMap(\.self))
        try await options.withEngine { engine, celery in
            let count: Int
            if dryRun {
                count = try await engine.clear(filter, isTrial: true)
            } else {
                count = try await celery.audited("process-clear", name ?? "all", details: words.joined(separator: " "))
                {
                    try await engine.clear(filter)
                }
            }
            if options.output.json { return CeleryValue.map(["processes": .int(count)]).printAsJSON() }
            print("\(count) \(count == 1 ? "process" : "processes") \(dryRun ? "would be " : "")cleared")
        }
    }

    private func filter() throws -> HistoryFilter {
        var filter = HistoryFilter(olderThan: olderThan.duration)
        (filter.name, filter.project) = (name, project)
        filter.statuses = try ProcessOptions.statuses(status)
        if let open = filter.statuses.first(where: { !$0.isOver }) {
            throw ValidationError("a process that is \(open.rawValue) is not over, and can't be cleared")
        }
        return filter
    }
}
