import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process publish`: validates definitions, and stores their new versions in the database.
struct ProcessPublish: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "publish",
        abstract: "Validate definitions and publish the new ones.",
        discussion: """
            A published version is immutable, so a changed definition needs a new version. If any file has an error or \
            conflicts with a published version, nothing is published. Test files (*.test.yaml) are skipped.

            With -A and no arguments, it publishes the processes that the app builds in Python.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Argument(help: "YAML files, or folders that contain them. With -A, also Python files or names of processes.")
    var paths: [String] = []

    @Flag(help: "Only validate the definitions. Needs no database.")
    var check = false

    func run() async throws {
        let sources = try readSources()
        guard !check else { return showValid(sources) }

        try await options.withEngine { engine, celery in
            try await publish(sources, in: engine, celery: celery)
            await noteUnregisteredTasks(of: sources.map(\.definition), celery: celery)
        }
    }

    /// Reads and validates the definitions that the arguments select.
    private func readSources() throws -> [DefinitionPaths.Source] {
        let built = paths.isEmpty ? AppDefinition.all : try paths.flatMap(DefinitionPaths.appDefinitions(selectedBy:))
        let yamlPaths = try paths.filter { try DefinitionPaths.appDefinitions(selectedBy: $0).isEmpty }
        let files = try yamlPaths.flatMap(DefinitionPaths.definitions).filter { !DefinitionPaths.isTest($0) }
        guard !files.isEmpty || !built.isEmpty else {
            throw ValidationError(
                paths.isEmpty
                    ? "name the files to publish, or use -A with an app whose task modules create a Process"
                    : "these are test files; run them with `chard process test`"
            )
        }

        return try output.reportingProblems { try DefinitionPaths.read(files, and: built) }
    }

    /// Publishes the definitions, and shows which of them are new.
    private func publish(_ sources: [DefinitionPaths.Source], in engine: ProcessEngine, celery: Celery) async throws {
        let titles = sources.map(\.definition.title).joined(separator: ", ")
        let published = try await celery.audited("process-publish", titles) {
            try await engine.publish(sources.map { (yaml: $0.yaml, file: $0.file) }, by: Celery.user)
        }

        var table = TextTable("process", "version", "file", "published")
        for (source, (definition, isNew)) in zip(sources, published) {
            table.add(definition.name, definition.version.description, source.file, isNew ? "now" : "before")
        }
        output.show(table)

        let newCount = published.count { _, isNew in isNew }
        output.confirm(
            newCount == 0 ? "All versions were already published." : "Published \(newCount.counted("new version"))."
        )
    }

    private func showValid(_ sources: [DefinitionPaths.Source]) {
        guard output.json else {
            for source in sources { print("\(source.file): \(source.definition.title) is valid") }
            return
        }
        var table = TextTable("process", "version", "file")
        for source in sources {
            table.add(source.definition.name, source.definition.version.description, source.file)
        }
        output.show(table)
    }

    /// Prints a note for each task that no running worker has. That is not an error, because its worker may start
    /// later.
    private func noteUnregisteredTasks(of definitions: [ProcessDefinition], celery: Celery) async {
        guard let replies = try? await celery.inspect().registered(), !replies.isEmpty else { return }

        var registered: Set<String> = []
        for entry in replies.values.flatMap({ $0.arrayValue ?? [] }) {
            // A worker may add the task's options after a space.
            if let name = entry.stringValue?.split(separator: " ").first { registered.insert(String(name)) }
        }

        for definition in definitions {
            for task in definition.tasks.subtracting(registered).sorted() {
                options.output.note("no running worker has registered the task \(task) of \(definition.title)")
            }
        }
    }
}
