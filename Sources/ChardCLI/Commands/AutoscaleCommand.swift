import ArgumentParser
import CeleryWorker
import Cluster

/// `chard autoscale`: lets Docker Swarm services follow the work in their queues.
struct AutoscaleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "autoscale",
        abstract: "Scale the Docker Swarm services of queues.yaml by the work in their queues.",
        discussion: """
            Several may run against one Redis or Consul: one scales, and when it dies another takes over. TERM or Ctrl-C \
            ends it. Workers that grow and shrink by themselves: chard worker --autoscale.
            """
    )

    @OptionGroup var settings: SettingsOptions

    @Flag(name: .long, help: "Decide and tell, but change nothing: beside others, without a lock and health checks.")
    var dryRun = false

    @Flag(name: .long, help: "There is no other autoscaler: keep no lock.")
    var noLock = false

    @OptionGroup var logging: LoggingOptions

    func run() async throws {
        let celery = try settings.celery(logLevel: logging.loglevel, logFormat: logging.logFormat)
        defer { celery.close() }
        let autoscaler = try Autoscaler(celery, isDryRun: dryRun, isSingle: noLock || dryRun)
        // In Consul and at its port it would stand for the one that scales.
        let companion = dryRun ? nil : try ClusterMember.companion(for: celery)
        await companion?.prepare()
        let restarts = try await autoscaler.runUntilSignal(companion: companion, logger: celery.logger) { await $0.run() }
        if restarts { await celery.restartProgram() }
    }
}
