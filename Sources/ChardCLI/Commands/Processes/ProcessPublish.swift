import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import Foundation
import ProcessEngine

/// `chard process publish`: makes definitions known.
struct ProcessPublish: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "publish",
        abstract: "Check definitions, and publish those that are new.",
        discussion: """
            A version that is published never changes: what says something else needs a new one. Nothing is published when any of the \
            files has an error.
            """
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "YAML files, or folders of them.")
    var paths: [String]

    @Flag(help: "Only check them; needs no database.")
    var check = false

    func run() async throws {
        let files = try paths.flatMap(Self.files)
        var problems: [DefinitionProblem] = []
        var definitions: [(file: String, yaml: String, definition: ProcessDefinition)] = []
        for file in files {
            do {
                let yaml = try String(contentsOfFile: file, encoding: .utf8)
                definitions.append((file, yaml, try DefinitionFile.read(yaml, file: file)))
            } catch let error as DefinitionProblems {
                problems += error.problems
            } catch {
                problems.append(DefinitionProblem(file: file, line: nil, text: "can't be read as UTF-8 text"))
            }
        }
        guard problems.isEmpty else { throw DefinitionProblems(problems) }
        guard !check else {
            for (file, _, definition) in definitions { print("\(file): \(definition.title) is sound") }
            return
        }
        try await options.withEngine { engine, celery in
            var table = TextTable("process", "version", "file", "published")
            for (file, yaml, definition) in definitions {
                let (_, isNew) = try await celery.audited("process-publish", definition.title) {
                    try await engine.publish(yaml, file: file, by: Celery.user)
                }
                table.add(definition.name, definition.version.description, file, isNew ? "now" : "before")
            }
            options.output.show(table)
            await noteUnknown(definitions.map(\.definition), celery)
        }
    }

    private static func files(_ path: String) throws -> [String] {
        var isFolder: ObjCBool = false
        guard FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) else {
            throw ValidationError("there is no file \(path)")
        }
        guard isFolder.boolValue else { return [path] }
        let names = try FileManager.default.subpathsOfDirectory(atPath: path).filter {
            $0.hasSuffix(".yaml") || $0.hasSuffix(".yml")
        }
        guard !names.isEmpty else { throw ValidationError("there is no .yaml file in \(path)") }
        return names.sorted().map { path.hasSuffix("/") ? path + $0 : "\(path)/\($0)" }
    }

    /// Workers may come later, so that a task that none has is no error.
    private func noteUnknown(_ definitions: [ProcessDefinition], _ celery: Celery) async {
        guard let answers = try? await celery.inspect().registered(), !answers.isEmpty else { return }
        let known = Set(
            answers.values.flatMap { $0.arrayValue ?? [] }.compactMap {
                $0.stringValue?.split(separator: " ").first.map(String.init)
            }
        )
        for definition in definitions {
            for task in definition.tasks.subtracting(known).sorted() {
                options.output.note("no worker that runs now knows the task \(task) of \(definition.title)")
            }
        }
    }
}

/// `chard process versions`: what is published.
struct ProcessVersions: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "versions",
        abstract: "Show which versions are published, and how many processes of each are not over."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "Of this process. Default: of all.")
    var name: String?

    @Flag(help: "The text of the latest version instead.")
    var source = false

    func validate() throws { if source, name == nil { throw ValidationError("--source needs the name of a process") } }

    func run() async throws {
        try await options.withEngine { engine, _ in
            let all = try await engine.definitions(name)
            if source, let name {
                guard let latest = all.first, let (_, yaml) = try await engine.definition(name, latest.version) else {
                    throw ProcessRefusal("there is no process \(name)")
                }
                return print(yaml)
            }
            var table = TextTable("process", "version", "published", "by", "retired", "open")
            for one in all {
                let retired = one.retired?.iso ?? "-"
                table.add(one.name, one.version.description, one.published.iso, one.publisher, retired, "\(one.open)")
            }
            options.output.show(table, orElse: "Nothing is published.")
        }
    }
}

/// `chard process retire`: no more processes of a version start.
struct ProcessRetire: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "retire",
        abstract: "Let no more processes of a version start; those that run go on."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "The name of the process.")
    var name: String

    @Argument(help: "The version, e.g. 2.1.0.")
    var version: String

    @Flag(help: "Let them start again.")
    var undo = false

    func run() async throws {
        guard let version = SemanticVersion(version) else {
            throw ValidationError("\(version) is no version; write 2.1.0")
        }
        try await options.withEngine { engine, celery in
            try await celery.audited(undo ? "process-unretire" : "process-retire", "\(name) \(version)") {
                try await engine.retire(name, version, isRetired: !undo)
            }
        }
    }
}
