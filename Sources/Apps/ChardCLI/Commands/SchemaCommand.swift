import ArgumentParser
import CeleryWorker
import ChardDurableProcesses

/// `chard schema`: JSON Schemas for editors and linters.
struct SchemaCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schema",
        abstract: "Print a JSON Schema for your editor.",
        discussion: """
            Your editor can then complete and validate Chard's YAML files. Start queues.yaml with the line `# \
            yaml-language-server: $schema=queues.schema.json`.

            EXAMPLES:
              chard schema > queues.schema.json
              chard schema process > process.schema.json
            """
    )

    /// A kind of file that has a schema.
    private struct Kind: Sendable {
        let name: String
        /// How the help describes the files of this kind.
        let file: String
        let schema: @Sendable () -> CeleryValue
    }

    private static let kinds: [Kind] = [
        Kind(name: "settings", file: "queues.yaml", schema: { SettingsSchema.document() }),
        Kind(name: "process", file: "process definitions", schema: { DefinitionSchema.document }),
    ]

    private static var choices: String { kinds.map { "\($0.name) (\($0.file))" }.joined(separator: " or ") }

    @Argument(help: ArgumentHelp("The schema to print: \(SchemaCommand.choices)."))
    var kind: String = "settings"

    func run() throws {
        guard let chosen = Self.kinds.first(where: { $0.name == kind }) else {
            throw ValidationError("unknown schema \"\(kind)\"; use \(Self.choices)")
        }
        print(ReplyText.json(chosen.schema()))
    }
}
