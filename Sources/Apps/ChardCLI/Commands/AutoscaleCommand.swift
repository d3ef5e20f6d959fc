import ArgumentParser
import CeleryWorker
import ChardAutoscaler
import Cluster

/// `chard autoscale`: lets Kubernetes Deployments or Docker Swarm services follow the work in their queues.
struct AutoscaleCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "autoscale",
        abstract: "Scale Kubernetes Deployments or Swarm services.",
        discussion: """
            The number of replicas follows the load on their queues. You can run several autoscalers with a lock in \
            Redis, Consul or Kubernetes. Only one is active, and another takes over if it dies. Stop it with SIGTERM \
            or Ctrl-C. To scale a single worker's concurrency, use chard worker --autoscale.

            EXAMPLES:
              # Log the decisions without applying them
              chard -A shop autoscale --dry-run
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Flag(name: .long, help: "Log decisions without applying them. Takes no lock and serves no health checks.")
    var dryRun = false

    @Flag(name: .long, help: "Run without a lock. Use this only if there is no other autoscaler.")
    var noLock = false

    @OptionGroup var logging: LoggingOptions

    func run() async throws {
        let celery = try settings.celery(logLevel: logging.loglevel, logFormat: logging.logFormat)
        defer { celery.close() }
        let autoscaler = try Autoscaler(celery, isDryRun: dryRun, isSingle: noLock || dryRun)
        // In Consul and at its port it would stand for the one that scales.
        let companion = dryRun ? nil : try ClusterMember.companion(for: celery)
        await companion?.prepare()
        let restarts = try await autoscaler.runUntilSignal(companion: companion, celery: celery) { await $0.run() }
        if restarts { await celery.restartProgram() }
    }
}
