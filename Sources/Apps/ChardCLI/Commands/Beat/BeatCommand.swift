import ArgumentParser
import CeleryWorker
import ChardChildProcesses
import ChardPython
import Cluster
import Logging

/// `chard beat`: sends periodic tasks. The options are those of `celery beat`.
struct BeatCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "beat",
        abstract: "Send periodic tasks, or list and change them.",
        discussion: """
            Beat sends the tasks of your app's beat_schedule and of beat.entries in queues.yaml. You can run several \
            beats against one Redis. Only one sends tasks, and another takes over if it dies. Stop it with SIGTERM or \
            Ctrl-C.

            EXAMPLES:
              chard -A shop beat -l info
              # Show the last and next run of each periodic task
              chard -A shop beat list
              # Send one now, or skip its runs for two hours
              chard -A shop beat trigger daily-report
              chard -A shop beat pause daily-report --for 2h
            """,
        subcommands: [
            BeatRunCommand.self, BeatListCommand.self, BeatSetCommand.self, BeatDeleteCommand.self,
            BeatRunsCommand.self,
            BeatPauseCommand.self, BeatResumeCommand.self, BeatTriggerCommand.self, BeatBackfillCommand.self,
            BeatImportCommand.self,
        ],
        defaultSubcommand: BeatRunCommand.self
    )
}

/// `chard beat` without a further word.
struct BeatRunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Send periodic tasks until SIGTERM or Ctrl-C."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @OptionGroup var logging: LoggingOptions

    @Option(name: .long, help: "Maximum seconds to sleep between schedule checks. Default: beat.max_interval.")
    var maxInterval: Seconds?

    @Flag(
        name: .long,
        help: "Run without a lock and keep last run times in memory. Use this only if there is no other beat."
    )
    var noLock = false
    @Option(name: [.customShort("S"), .long], help: "With -A, a scheduler class. Chard then runs Celery's own beat.")
    var scheduler: String?
    @OptionGroup(title: DaemonOptions.title) var daemon: DaemonOptions

    func validate() throws { try rejectWithoutApp(["--scheduler": scheduler]) }

    func run() async throws {
        let celery = try settings.celery(logLevel: logging.loglevel, logFormat: logging.logFormat)
        defer { celery.close() }
        if let app = PythonApp.current, app.manifest.runsCeleryBeat { return try await runCeleryBeat(of: app, celery) }
        let interval = maxInterval.map { max($0.duration, .milliseconds(100)) }
        let beat = try Beat(celery, isSingle: noLock, maxInterval: interval)
        celery.startTraces()
        let companion = try ClusterMember.companion(for: celery)
        await companion?.prepare()
        let watching = Task { await beat.watchForOtherBeats() }
        defer { watching.cancel() }
        let restarts = try await beat.runUntilSignal(companion: companion, celery: celery) { await $0.run() }
        await celery.flushTraces()
        if restarts { await celery.restartProgram() }
    }

    /// Runs Celery's own beat as a child process, and exits with its status.
    private func runCeleryBeat(of app: PythonApp, _ celery: Celery) async throws {
        let beat = try CeleryBeat(celery, manifest: app.manifest, isSingle: noLock)
        let companion = try ClusterMember.companion(for: celery)
        await companion?.prepare()
        let process = try CeleryBeatProcess(app.loader)
        let restarts = try await beat.runUntilSignal(companion: companion, celery: celery) {
            await process.run(under: $0)
        }
        if restarts { await celery.restartProgram() }

        guard let status = process.exitStatus, !status.isSuccess else { return }
        celery.logger.error("beat: Celery's beat has exited with \(status)")
        switch status {
        case .code(let code): throw ExitCode(code)
        case .signal(let number): throw ExitCode(128 + number)
        }
    }
}
