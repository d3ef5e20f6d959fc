import ArgumentParser
import CeleryWorker
import ChardChildProcesses
import Foundation

/// The `chard` executable. Its subcommands stand in Commands/, its tasks in Tasks/.
@main
struct Chard: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "chard",
        abstract: "A distributed task worker that speaks Celery's protocol.",
        discussion: """
            `chard -A proj worker` runs the tasks of a Python Celery app. With -A, every command takes the app's \
            settings as its defaults, and --python names the interpreter.

            Settings come from queues.yaml (--config), the environment (CELERY_BROKER_URL, CELERY_RESULT_BACKEND, \
            CHARD_…) and the options. Exit status: 0 when all is well, 1 for an error, 2 when a result is not there in \
            time, 64 for a wrong command line, 69 when no worker answers.
            """,
        version: ChardVersion.current,
        subcommands: [
            WorkerCommand.self, CallCommand.self, ResultCommand.self, PurgeCommand.self, TopologyCommand.self,
            CheckCommand.self, SettingsCommand.self, InitCommand.self, BeatCommand.self, PauseCommand.self,
            ResumeCommand.self, FlowCommand.self,
            RelayCommand.self, ProcessesCommand.self, AutoscaleCommand.self,
            StatusCommand.self, InspectCommand.self, ControlCommand.self,
            EventsCommand.self, DeadCommand.self, PartitionsCommand.self, ShardsCommand.self, MonitorCommand.self,
        ]
    )

    static func main() async {
        ProcessImage.rememberPath()
        WorkerConfiguration.register(sections: Sections.all)
        do {
            let arguments = ResultWait.completed(try PythonApp.resolve(Array(CommandLine.arguments.dropFirst())))
            var command = try await asyncParseAsRoot(arguments)
            if let options = command as? WorkerCommand {
                try await BuiltinWorker.run(options)
            } else if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
            guard fflush(nil) == 0 else {
                throw CeleryError.notRunning("writing the output: \(String(cString: strerror(errno)))")
            }
        } catch {
            end(with: error)
        }
    }
}
