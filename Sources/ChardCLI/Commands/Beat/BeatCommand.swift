import ArgumentParser
import CeleryWorker
import Cluster

/// `chard beat`: sends periodic tasks. The options are those of `celery beat`.
struct BeatCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "beat",
        abstract: "Send the periodic tasks of queues.yaml when they are due.",
        discussion: """
            Several may run against one Redis: one sends, and when it dies another takes over. TERM or Ctrl-C ends it.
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
        abstract: "Send periodic tasks until TERM or Ctrl-C (the default)."
    )

    @OptionGroup var settings: SettingsOptions

    @OptionGroup var logging: LoggingOptions

    @Option(name: .long, help: "Longest sleep between two looks at the clock, in seconds. Default: beat.max_interval.")
    var maxInterval: Seconds?

    @Flag(name: .long, help: "There is no other beat: keep no lock, and the last runs only in memory.")
    var noLock = false

    func run() async throws {
        let celery = try settings.celery(logLevel: logging.loglevel, logFormat: logging.logFormat)
        defer { celery.close() }
        let interval = maxInterval.map { max($0.duration, .milliseconds(100)) }
        let beat = try Beat(celery, isSingle: noLock, maxInterval: interval)
        celery.startTraces()
        let companion = try ClusterMember.companion(for: celery)
        await companion?.prepare()
        let restarts = try await beat.runUntilSignal(companion: companion, logger: celery.logger) { await $0.run() }
        await celery.flushTraces()
        if restarts { await celery.restartProgram() }
    }
}
