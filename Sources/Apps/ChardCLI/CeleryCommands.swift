import ArgumentParser
import CeleryWorker
import ChardPython

/// Leaves the commands that Chard does not have to Celery's own command line.
enum CeleryCommands {
    /// The commands that Celery has without plug-ins, and Chard lacks.
    private static let builtIn: Set = [
        "amqp", "graph", "list", "logtool", "migrate", "multi", "report", "shell", "upgrade",
    ]

    /// Replaces this process with Celery's command line if the command is Celery's, or may be a plug-in's. Otherwise it
    /// returns.
    static func handOver(_ arguments: [String], variables: [String: String], unlessAmong commands: [String]) throws {
        let options = GlobalOptions(arguments)
        guard let command = options.command, !commands.contains(command) else { return }

        let parts = ["unknown command \"\(command)\"", hint(command, commands)]
        let unknownMessage = parts.compactMap(\.self).joined(separator: "; ")

        if !options.namesApp {
            let hasApp = ["APP", "CELERY_APP"].contains { !variables[$0, default: ""].isEmpty }
            guard hasApp || builtIn.contains(command) || command == "flower" else { return }
            guard ModuleSearch("celery").run(interpreter: options.interpreter) == .found else {
                guard builtIn.contains(command) else { throw ValidationError(unknownMessage) }
                throw ValidationError(
                    "the command \(command) needs Celery; activate the app's virtualenv, or pass --python before it"
                )
            }
        }

        let program = PythonProgram(interpreter: options.interpreter, arguments: options.forCelery)
        // The call returns only if this process could not be replaced.
        throw program.handOver(unknown: unknownMessage)
    }

    /// Suggests what to do about a command that neither Chard nor Celery has.
    static func hint(_ command: String, _ commands: [String]) -> String? {
        if command == "flower" { return "use `chard monitor`, or install Flower in the app's virtualenv" }
        return Suggestion.nearest(to: command, among: commands + builtIn.sorted()).map { "did you mean \"\($0)\"?" }
    }
}
