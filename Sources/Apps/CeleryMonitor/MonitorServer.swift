import CeleryWorker
import ChardAlerts
import ChardDeadLetters
import ChardHistory
import ChardMonitorModel
import ChardNIOTLS
import ChardWeb
import Hummingbird
import Logging
import ProcessEngine
import ServiceLifecycle

/// The web monitor as a service: feeds, history, pages. Ends when its task is cancelled or on graceful shutdown.
package struct MonitorServer: Service {
    let monitor: Monitor
    private let logger: Logger
    private let onReady: @Sendable (_ url: String) async -> Void

    /// - Parameters:
    ///   - dependencies: Those whose settings this module does not know.
    ///   - brokers: The further ones of `monitor.brokers`, each with its own settings.
    ///   - onReady: Told the URL when connections are accepted.
    /// - Throws: `MonitorError` when the pages or the history can't be opened, `ServiceError` when a file that `consul`
    ///   names can't be read.
    package init(
        celery: Celery,
        settings: MonitorSettings,
        shards: (any ShardsReporter)?,
        dependencies: [Dependency] = [],
        brokers: [(broker: MonitoredBroker, celery: Celery)] = [],
        logger: Logger,
        onReady: @escaping @Sendable (_ url: String) async -> Void
    ) throws {
        var monitor = try Self.monitor(celery, settings, shards: shards, logger: logger)
        monitor.dependencies = DependencyWatch(monitor, further: dependencies)
        monitor.branches = try brokers.map { broker, celery in
            var branch = try Self.monitor(celery, settings.branch(broker), shards: nil, logger: logger)
            branch.dependencies = DependencyWatch(branch, further: nil)
            return branch
        }
        self.monitor = monitor
        self.logger = logger
        self.onReady = onReady
    }

    private static func monitor(
        _ celery: Celery,
        _ settings: MonitorSettings,
        shards: (any ShardsReporter)?,
        logger: Logger
    ) throws -> Monitor {
        let changes = ChangeHub()
        var settings = settings
        settings.history.path =
            settings.history.path ?? HistoryLocation.current.path(of: celery.configuration.broker.urls.first)
        if let environment = celery.configuration.environment.name, settings.alerts.broker == nil {
            // Monitors of several environments may share a machine, their settings and their alert channels.
            settings.history.path = settings.history.path.map { MonitorSettings.history($0, for: environment) }
            settings.alerts.broker = environment
        }
        let signatures = TaskSignatures()
        let redaction = settings.redaction(for: celery.configuration).naming { signatures.parameters(of: $0, on: $1) }
        let inspector = Inspector(celery: celery, changes: changes, redaction: redaction)
        let history = try History(
            settings.history,
            logger: logger,
            keys: celery.configuration.encryption.keys,
            clock: celery.clock,
            redact: { redaction.text($0) },
            route: { [catalogue = celery.configuration.catalogue] task, worker in
                TaskQueue.guess(
                    route: catalogue.route(forTask: task)?.name,
                    consumed: worker.flatMap { inspector.queues(of: $0) } ?? []
                )
            }
        )
        let fleet = Fleet { [clock = celery.clock] in clock.seconds }
        let catalog = TaskCatalog(fleet: fleet, inspector: inspector)
        signatures.use(catalog)
        let broker = BrokerWatch(
            celery: celery,
            settings: settings,
            history: history,
            fleet: fleet,
            inspector: inspector,
            changes: changes
        )
        let (metrics, eventStream) = (EventMetrics(), EventStream())
        let work = WorkWatch(fleet: fleet, catalog: catalog, clock: celery.clock)
        let reader = DeadChannel.connection(celery.configuration)
        let deadLetters = DeadLetters(
            celery: celery,
            reader: reader,
            broker: broker,
            history: history,
            changes: changes,
            redaction: redaction,
            logger: logger
        )
        return Monitor(
            settings: settings,
            celery: celery,
            history: history,
            fleet: fleet,
            broker: broker,
            holds: HoldWatch(
                celery: celery,
                broker: broker,
                interval: settings.brokerInterval,
                redaction: redaction,
                changes: changes
            ),
            redaction: redaction,
            proxies: TrustedProxies(settings.access.proxies, setting: "monitor.access.proxies", logger: logger),
            services: try ServicesWatch(celery: celery, settings: settings, changes: changes),
            inspector: inspector,
            catalog: catalog,
            stacks: TaskStacks(celery: celery, inspector: inspector, fleet: fleet, redaction: redaction),
            work: work,
            alerts: AlertWatch(settings.alerts, store: history, logger: logger, clock: celery.clock) {
                changes.announce(.alerts)
            },
            metrics: metrics,
            eventStream: eventStream,
            taps: [EventHub(metrics: metrics, stream: eventStream, work: work)],
            deadLetters: deadLetters,
            delays: DelayedTasks(reader: reader, broker: broker, redaction: redaction),
            changes: changes,
            shards: shards,
            processes: celery.configuration.section(ProcessSettings.self).url.map { ProcessEngine(celery, $0) },
            logger: logger
        )
    }

    /// What works in the background. A new one is a line here; it runs until it is cancelled.
    private func parts(of monitor: Monitor) -> [MonitorPart] {
        let feed = EventFeed(monitor)
        let lookup = MonitorPart(name: "proxies") { await monitor.proxies.run() }
        return [
            MonitorPart(name: "events") { await feed.run() },
            MonitorPart(name: "unfinished tasks") { try await TaskReconciler(monitor: monitor).run() },
            MonitorPart(name: "running tasks") { try await TaskCensus(monitor).run() },
            MonitorPart(name: "task catalog") { try await monitor.catalog.run(monitor) },
            MonitorPart(name: "groups") { try await monitor.watchGroups() },
            MonitorPart(name: "failing tasks") { try await monitor.work.run(monitor) },
            MonitorPart(name: "alerts") { await monitor.watchAlerts() },
            MonitorPart(name: "broker") { await monitor.broker.run() },
            MonitorPart(name: "holds") { await monitor.holds.run() },
            MonitorPart(name: "doubts") { await monitor.doubts.run(monitor) },
            MonitorPart(name: "dependencies") { await monitor.dependencies.run() },
            MonitorPart(name: "services") { await monitor.services.run() },
            MonitorPart(name: "deeds") { await AuditLogFeed(monitor: monitor).run() },
        ] + (monitor.proxies.hasHosts ? [lookup] : [])
    }

    package func run() async throws {
        let settings = monitor.settings
        try settings.checkAuthentication(logger: logger)
        let servers = try await webServers()
        let brokers = BrokerResponder(
            main: servers[0].router().buildResponder(),
            others: servers.dropFirst().map { ($0.monitor.settings.urlPrefix, $0.router().buildResponder()) }
        )
        let responder = PrefixResponder(inner: brokers, prefix: settings.urlPrefix)
        let listener = try HTTPListener(
            address: settings.address,
            port: settings.port,
            tls: settings.tls,
            name: "monitor",
            logger: logger
        )
        var quiet = logger
        quiet.logLevel = max(logger.logLevel, .warning)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for part in ([monitor] + monitor.branches).flatMap(parts) {
                group.addTask { await part.keepRunning(logger) }
            }
            defer { group.cancelAll() }
            do {
                try await listener.serve(responder, maxConnections: 2000, logger: quiet) {
                    await onReady("\(listener.url(boundPort: $0))\(settings.urlPrefix)/")
                }
            } catch {
                throw listener.problem(error)
            }
            for one in [monitor] + monitor.branches {
                await one.bulk.stop()
                await one.deadLetters.stop()
                await one.processes?.close()
            }
        }
    }

    /// One line for each endpoint: method, path, role.
    package func routes() async throws -> [String] {
        try await webServers()[0].endpoints.map {
            "\($0.method.rawValue) \(monitor.settings.urlPrefix)\($0.path) \($0.role?.rawValue ?? "open")"
        }
    }

    /// The main one first.
    private func webServers() async throws -> [WebServer] {
        let assets = try WebAssets(monitor.settings)
        let brokers = BrokerSelector([monitor] + monitor.branches)
        let main = try WebServer(
            monitor: monitor,
            assets: assets,
            templates: try await Templates(assets),
            brokers: brokers
        )
        return [main] + monitor.branches.map(main.serving)
    }
}
