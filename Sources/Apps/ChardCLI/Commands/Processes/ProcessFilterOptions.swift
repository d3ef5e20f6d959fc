import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// The filters that `list`, `retry`, `cancel` and `migrate` share.
struct ProcessFilterOptions: ParsableArguments {
    @Option(
        help: """
            Only these statuses, separated by commas: queued, running, undoing, stuck, completed, failed, cancelled, \
            undone.
            """
    )
    var status: String?

    @Option(help: "Only this project.")
    var project: String?

    @Option(help: "Only this version of the definition.")
    var version: String?

    @Option(
        name: .customLong("where"),
        help: ArgumentHelp(
            "Only processes with this input, for example customer_id=42 or order.lines.0.id=7. Can be repeated.",
            valueName: "name=value"
        )
    )
    var conditions: [String] = []

    @Option(help: "Only processes started within this time, for example 30m, 2h or 7d.")
    var newerThan: Seconds?

    @Option(help: "Only processes started longer ago than this.")
    var olderThan: Seconds?

    @Option(help: ArgumentHelp("Only the subprocesses of this process.", valueName: "id"))
    var parent: String?

    /// Whether no filter was given.
    var isEmpty: Bool {
        [status, project, version, parent].allSatisfy { $0 == nil } && conditions.isEmpty && newerThan == nil
            && olderThan == nil
    }

    /// Validates the options, and builds the filter for processes with this name, or with any name.
    func filter(name: String?) throws -> ProcessFilter {
        // An unset shell variable must not pass for a filter.
        let textOptions = [("the name", name), ("--project", project), ("--version", version), ("--parent", parent)]
        for (option, value) in textOptions where value == "" {
            throw ValidationError("\(option) is empty")
        }
        if version != nil, name == nil { throw ValidationError("--version requires the name of a process") }

        var filter = ProcessFilter()
        filter.name = name
        filter.project = project
        filter.version = try version.map { try ProcessOptions.version($0).description }
        filter.parent = parent.map { ProcessID.of(task: $0) }
        filter.inputs = try conditions.map { text in
            if let condition = InputCondition(text) { return condition }
            throw ValidationError("--where must name an input and its value, as in customer_id=42, not \"\(text)\"")
        }
        filter.statuses = try ProcessOptions.statuses(status)
        filter.startedAfter = newerThan.map { Timestamp.fromNow(.zero - $0.duration) }
        filter.startedBefore = olderThan.map { Timestamp.fromNow(.zero - $0.duration) }
        return filter
    }
}
