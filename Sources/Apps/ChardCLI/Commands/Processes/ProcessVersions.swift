import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process versions`: shows the published definitions.
struct ProcessVersions: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "versions",
        abstract: "List the published versions and the number of unfinished processes of each."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "Only versions of this process.")
    var name: String?

    @Flag(help: "Print the source of the latest version instead.")
    var source = false

    func validate() throws {
        if source, name == nil { throw ValidationError("--source requires the name of a process") }
    }

    func run() async throws {
        try await options.withEngine { engine, _ in
            let versions = try await engine.definitions(name)
            if source, let name {
                return print(try await Self.source(of: name, version: versions.first?.version, in: engine))
            }

            var table = TextTable("process", "version", "published", "by", "retired", "open")
            for entry in versions {
                table.add(
                    entry.name,
                    entry.version.description,
                    entry.published.iso,
                    entry.publisher,
                    entry.retired?.iso ?? "-",
                    "\(entry.open)"
                )
            }
            options.output.show(table, orElse: "No definitions are published.")
        }
    }

    /// The YAML of a published definition. The version is nil if the process has none.
    private static func source(
        of name: String,
        version: SemanticVersion?,
        in engine: ProcessEngine
    ) async throws -> String {
        guard let version, let (_, yaml) = try await engine.definition(name, version) else {
            throw ProcessRefusal("no process named \(name) is published; `chard process versions` lists them")
        }
        return yaml
    }
}
