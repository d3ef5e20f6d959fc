import ArgumentParser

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
