import ArgumentParser
import CeleryWorker
import ChardBuiltinTasks
import ChardChildProcesses
import ChardCommit
import ChardPython
import Foundation
import UnixSignals

/// The `chard` executable. Its subcommands stand in Commands/.
@main
struct Chard: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "chard",
        abstract: "A worker for your Celery app, with the tools to operate it.",
        usage: "chard [-A <app> [--python <path>]] <subcommand>",
        discussion: """
            Settings come from your app (-A), queues.yaml, environment variables (CELERY_BROKER_URL, \
            CELERY_RESULT_BACKEND, CHARD_…) and options. Later ones override earlier ones.

            Celery's other commands, such as multi, shell and flower, work as they do with `celery`.

            Exit status: 0 on success, 1 on an error or a failed task, 2 if waiting for a result times out, 64 for an \
            invalid command line, 69 if no worker replies.

            EXAMPLES:
              chard -A shop worker -l info
              chard -A shop monitor
              chard -A shop call shop.charge_card --args '[42]' --wait
              # Print the completion script for bash, zsh or fish
              chard --generate-completion-script bash
            """,
        version: versionAndCommit,
        // Outside a group, so that scripts still find the heading SUBCOMMANDS.
        subcommands: [
            WorkerCommand.self, BeatCommand.self, MonitorCommand.self, CheckCommand.self, StatusCommand.self,
            CallCommand.self, ResultCommand.self,
        ],
        groupedSubcommands: [
            CommandGroup(
                name: "Queue",
                subcommands: [
                    PauseCommand.self, ResumeCommand.self, FlowCommand.self, DeadCommand.self, PurgeCommand.self,
                    OnceCommand.self, PartitionsCommand.self,
                ]
            ),
            CommandGroup(
                name: "Worker",
                subcommands: [
                    InspectCommand.self, ControlCommand.self, EventsCommand.self, ProbeCommand.self,
                    AutoscaleCommand.self,
                ]
            ),
            CommandGroup(
                name: "Setup",
                subcommands: [
                    InitCommand.self, SettingsCommand.self, SchemaCommand.self, TopologyCommand.self,
                    EncryptionCommand.self,
                ]
            ),
            CommandGroup(
                name: "Extra",
                subcommands: [
                    RelayCommand.self, ProcessesCommand.self, GatewayCommand.self, DocumentCommand<SessionKind>.self,
                    DocumentCommand<AgentKind>.self, WeightsCommand.self, MetricCommand.self, ShardsCommand.self,
                ]
            ),
        ]
    )

    /// Declared here too, so that shells complete the command after it.
    @Option(name: [.customShort("A"), .long], help: SettingsOptions.appHelp)
    var app: String?

    func validate() throws { try rejectWithoutApp(["-A": app]) }

    /// For example `0.4.0 (1a2b3c4)`, or only the version if the build did not record its commit.
    private static var versionAndCommit: String {
        let commit = Commit.current
        return commit.isEmpty ? ChardVersion.current : "\(ChardVersion.current) (\(commit))"
    }

    /// Ctrl-C would otherwise kill the app's process before its exit handlers. A second one does.
    private static func finishAppOnInterrupt() async {
        guard PythonApp.current?.accompaniesCommand == true else { return }
        let signals = await UnixSignalsSequence(trapping: .sigint)
        Task {
            var isFinishing = false
            for await _ in signals {
                if isFinishing { Foundation.exit(128 + SIGINT) }
                isFinishing = true
                Task {
                    await PythonApp.current?.finishCommand()
                    Foundation.exit(128 + SIGINT)
                }
            }
        }
    }

    static func main() async {
        OwnProcess.actAsInitIfFirst()
        ProcessImage.rememberPath()
        StandardOutput.flushEachLine()
        WorkerConfiguration.register(sections: Sections.all)
        do {
            let (given, variables) = (Array(CommandLine.arguments.dropFirst()), ProcessInfo.processInfo.environment)
            let commands = configuration.subcommands.flatMap { [$0._commandName] + $0.configuration.aliases } + ["help"]
            try CeleryCommands.handOver(given, variables: variables, unlessAmong: commands)
            let words = try PythonApp.resolve(try ImplicitApp(arguments: given, variables: variables).completed())
            let arguments = ResultWait.completed(try CeleryArguments.adapted(words, commands: commands))
            var command = try await asyncParseAsRoot(arguments)
            await finishAppOnInterrupt()
            if let options = command as? WorkerCommand {
                try await BuiltinWorker.run(options)
            } else if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
            if let reason = StandardOutput.finish() {
                throw CeleryError.notRunning("cannot write the output: \(reason)")
            }
            await PythonApp.current?.finishCommand()
        } catch {
            fflush(nil)
            await PythonApp.current?.finishCommand()
            if let page = HelpPage(requestedBy: error, arguments: CommandLine.arguments.dropFirst()) {
                end(with: CleanExit.message(page.text))
            }
            if case CeleryError.notRunning(let text) = error { end(with: CeleryError.notRunning(text.withAppInHints)) }
            end(with: error)
        }
    }
}
