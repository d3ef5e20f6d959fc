import ArgumentParser
import CeleryWorker
import ChardPython

/// Leaves the commands that Chard does not have to Celery's own command line.
enum CeleryCommands {
    private static let builtIn: Set = [
        "amqp", "graph", "list", "logtool", "migrate", "multi", "report", "shell", "upgrade",
    ]

    /// Replaces this program with Celery's, if the command is Celery's or may be a plug-in's.
    static func handOver(_ arguments: [String], variables: [String: String], unlessAmong commands: [String]) throws {
        let line = GlobalOptions(arguments)
        guard let command = line.command, !commands.contains(command) else { return }
        let unknown = ["unknown command \"\(command)\"", hint(command, commands)].compactMap(\.self)
            .joined(separator: "; ")
        if !line.namesApp {
            let hasApp = ["APP", "CELERY_APP"].contains { variables[$0]?.isEmpty == false }
            guard hasApp || builtIn.contains(command) || command == "flower" else { return }
            guard ModuleSearch("celery").run(interpreter: line.interpreter) == .found else {
                guard builtIn.contains(command) else { throw ValidationError(unknown) }
                throw ValidationError(
                    "the command \(command) needs Celery; activate the app's virtualenv, or pass --python before it"
                )
            }
        }
        throw PythonProgram(interpreter: line.interpreter, arguments: line.forCelery).handOver(unknown: unknown)
    }

    /// What to do about a command that neither Chard nor Celery has.
    static func hint(_ command: String, _ commands: [String]) -> String? {
        if command == "flower" { return "use `chard monitor`, or install Flower in the app's virtualenv" }
        return Suggestion.nearest(to: command, among: commands + builtIn.sorted()).map { "did you mean \"\($0)\"?" }
    }
}
