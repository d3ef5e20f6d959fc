import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process retire`: blocks or allows new starts of one version.
struct ProcessRetire: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "retire",
        abstract: "Block new starts of a version. Running processes continue."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "The name of the process.")
    var name: String

    @Argument(help: "The version, for example 2.1.0.")
    var version: String

    @Flag(help: "Allow new starts again.")
    var undo = false

    func run() async throws {
        let version = try ProcessOptions.version(version)
        try await options.withEngine { engine, celery in
            try await celery.audited(undo ? "process-unretire" : "process-retire", "\(name) \(version)") {
                try await engine.retire(name, version, isRetired: !undo)
            }
        }
        output.confirm("\(undo ? "Allowed" : "Blocked") new starts of \(name) \(version).")
    }
}
