import ArgumentParser
import CeleryMonitor
import CeleryWorker
import ChardChildProcesses
import ChardHistory
import ChardPython
import Cluster
import Foundation
import Logging
import ServiceLifecycle
import UnixSignals

/// `chard monitor`: the web monitor.
struct MonitorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "monitor",
        abstract: "Serve the web dashboard.",
        discussion: """
            The monitor shows the queues, tasks and workflows of Chard and Celery workers. Start your workers with \
            -E, so that they send task events.

            EXAMPLES:
              # Open http://127.0.0.1:5555 afterwards
              chard -A shop monitor
              chard -A shop monitor --port 8000 --read-only
            """,
        subcommands: [MonitorHashPassword.self, MonitorRoutes.self]
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Option(help: "The address to listen on. Default: 127.0.0.1.")
    var address: String?

    @Option(help: "The port to listen on, or 0 for any free port. Default: 5555.")
    var port: Int?

    @Option(help: "The URL path prefix to use behind a proxy, e.g. /chard.")
    var urlPrefix: String?

    @Option(help: "The history file, or :memory: for no file. Default: in /var/lib/chard or ~/.local/state/chard.")
    var history: String?

    @Option(help: "The monitor/ directory that contains the pages, styles and scripts.")
    var assets: String?

    @Flag(help: "Disable all actions that make changes.")
    var readOnly = false

    @OptionGroup var logging: LoggingOptions

    func run() async throws {
        ProcessUsage.keepMemorySmall()
        let celery = try settings.celery(logLevel: logging.loglevel, logFormat: logging.logFormat)
        defer { celery.close() }
        let configuration = celery.configuration
        var chosen = monitorSettings(configuration)
        try chosen.applyFlowerVariables(ProcessInfo.processInfo.environment, logger: celery.logger)
        let brokers = try chosen.brokers.map { ($0, try monitored($0, beside: configuration, logger: celery.logger)) }
        defer { for (_, celery) in brokers { celery.close() } }
        await celery.checkStore()
        for (_, celery) in brokers { await celery.checkStore() }
        let companion = try ClusterMember.member(of: celery, targets: [])
        await companion?.prepare()
        let listening = AsyncStream.makeStream(of: String.self)
        let server = try MonitorServer(
            celery: celery,
            settings: chosen,
            shards: StoresReporter(configuration),
            dependencies: MonitoredDependencies.all(configuration, writes: !chosen.isReadOnly) + [.gateway(celery)],
            brokers: brokers,
            logger: celery.logger
        ) { url in
            print("The monitor is at \(url)")
            ServiceManager.notifyReady()
            listening.continuation.yield(url)
        }
        let membership = Task { [health = server.health] in
            for await url in listening.stream { companion?.begin(health, answeringAt: url) }
        }
        // A service without a name is described by reflection, field by field, which is slow.
        var group = ServiceGroupConfiguration(
            services: [.init(service: server, serviceName: "monitor")],
            logger: celery.logger
        )
        if let companion {
            group.services.append(.init(service: Withdrawal(companion: companion), serviceName: "withdrawal"))
        }
        // For requests that wait for workers.
        group.maximumGracefulShutdownDuration = .seconds(5)
        let services = ServiceGroup(configuration: group)
        // The only listener: a second one would miss what came before it began.
        let trapped = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        let signals = Task {
            for await _ in trapped {
                ShutdownRequest.make()
                await services.triggerGracefulShutdown()
            }
        }
        defer { signals.cancel() }
        let renewal = Task { [health = server.health] in
            let isChanged = await celery.needsRestart("the monitor cannot connect to a server") {
                await !health.health().isReady
            }
            if isChanged { await services.triggerGracefulShutdown() }
            return isChanged
        }
        do { try await services.run() } catch {
            membership.cancel()
            await companion?.end()
            throw error
        }
        membership.cancel()
        renewal.cancel()
        await companion?.end()
        if await renewal.value { await celery.restartProgram() }
    }

    /// A further broker, with what the settings say of all. What they say of the first one's surroundings is not true of it.
    private func monitored(_ broker: MonitoredBroker, beside main: WorkerConfiguration, logger: Logger) throws -> Celery {
        var values = ["broker.url": broker.url, "result_backend.url": broker.resultBackend ?? "none"]
        values["management.url"] = broker.management
        // Derived, because loading the settings again would require this to be the broker of the app of -A.
        var configuration = try main.inEnvironment(
            broker.environment ?? main.environment.name ?? "none",
            overriding: values,
            source: "monitor.brokers.\(broker.name)"
        )
        if broker.management == nil { configuration.management.url = nil }
        configuration.consul = ConsulSettings()
        return Celery(configuration: configuration, logger: logger)
    }

    /// Those of the file, below what the command line says.
    private func monitorSettings(_ configuration: WorkerConfiguration) -> MonitorSettings {
        var monitor = configuration.section(MonitorSettings.self)
        monitor.address = address ?? monitor.address
        monitor.port = port ?? monitor.port
        monitor.urlPrefix = urlPrefix.map(MonitorSettings.prefix) ?? monitor.urlPrefix
        monitor.history.path = history ?? monitor.history.path
        monitor.assets = assets ?? monitor.assets
        monitor.isReadOnly = readOnly || monitor.isReadOnly
        monitor.app = PythonApp.current?.program.app
        return monitor
    }
}

/// Deregisters the monitor as soon as it is told to end.
private struct Withdrawal: Service {
    let companion: ClusterMember

    func run() async {
        try? await gracefulShutdown()
        // The web server stops after this, and must still have time to. The deregistration continues meanwhile.
        try? await within(.seconds(1)) { await companion.withdraw() }
    }
}
