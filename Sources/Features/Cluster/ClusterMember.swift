public import CeleryWorker
import ChardConsul
import ChardServices
import Logging
import Synchronization

/// The process as a member of its cluster, as far as the settings `health` and `consul` say: it answers health checks,
/// registers with Consul, finds the servers it needs there, and follows the settings in Consul's store.
///
/// Nothing here is needed for work to be done: whatever is away is tried again, and said once.
public final class ClusterMember: ProcessCompanion {
    private let configuration: WorkerConfiguration
    private let logger: Logger
    private let client: ConsulClient?
    private let targets: [ServiceTarget]
    private let state = Mutex(State())

    private struct State {
        var server: HealthServer?
        var registration: Registration?
        var withdrawal: Task<Void, Never>?
        var watches: [Task<Void, Never>] = []
    }

    /// nil when the settings ask for nothing of all this.
    ///
    /// - Throws: `ServiceError`, when a file that `consul` names can't be read.
    public static func companion(for celery: Celery) throws -> (any ProcessCompanion)? {
        try member(of: celery, targets: [])
    }

    /// - Parameter targets: Servers that an application's own parts need, beside broker and result backend.
    package static func member(of celery: Celery, targets: [ServiceTarget]) throws -> ClusterMember? {
        let configuration = celery.configuration
        guard configuration.consul.url != nil || configuration.health.port != nil else { return nil }
        return ClusterMember(celery, client: try configuration.consul.client(), targets: targets)
    }

    private init(_ celery: Celery, client: ConsulClient?, targets: [ServiceTarget]) {
        configuration = celery.configuration
        logger = celery.logger
        self.client = client
        self.targets = ServiceTarget.ofEveryProcess(celery.configuration) + targets
    }

    public func prepare() async {
        guard let client, !targets.isEmpty else { return }
        let watches = targets.map { ServiceWatch($0, client: client, logger: logger) }
        // Whoever connects meanwhile goes where the settings say.
        await withTaskGroup(of: Void.self) { group in
            for watch in watches { group.addTask { await watch.lookOnce(within: .seconds(3)) } }
        }
        let tasks = watches.map { watch in Task { await watch.run() } }
        state.withLock { $0.watches += tasks }
    }

    public func begin(_ source: any HealthSource) async throws {
        guard let port = configuration.health.port else { return followSettings(source) }
        let server = try HealthServer(source, configuration, port: port, logger: logger)
        state.withLock { $0.server = server }
        try await server.start()
        register(source, at: server.url)
        followSettings(source)
    }

    /// Registers a process that answers health checks itself.
    ///
    /// - Parameter url: Where it does, without a path.
    package func begin(_ source: any HealthSource, answeringAt url: String) {
        register(source, at: url)
    }

    public func withdraw() async {
        // Who comes second waits as well: the process must not end in between.
        let withdrawal = state.withLock { state in
            if state.withdrawal == nil, let registration = state.registration {
                state.withdrawal = Task { await registration.end() }
            }
            return state.withdrawal
        }
        await withdrawal?.value
    }

    public func end() async {
        await withdraw()
        let (server, watches) = state.withLock { state in
            defer { state.watches = [] }
            return (state.server, state.watches)
        }
        for watch in watches { watch.cancel() }
        await server?.stop()
    }

    private func register(_ source: any HealthSource, at url: String) {
        guard let client, configuration.consul.registers else { return }
        guard let service = ConsulService(source, at: url, configuration) else {
            return logger.error("consul: cannot register \(url): it is not a valid address")
        }
        let isAnybody = configuration.consul.address == nil && service.address == Hostname.full
        let unsettled = isAnybody ? configuration.consul.url : nil
        let registration = Registration(service, unsettled: unsettled, client: client, logger: logger)
        state.withLock { $0.registration = registration }
        registration.start()
    }

    private func followSettings(_ source: any HealthSource) {
        guard let client, configuration.consul.watchesSettings, let worker = source as? Worker else { return }
        let prefix = configuration.consul.settingsPrefix
        let watch = SettingsWatch(worker, prefix: prefix, client: client, logger: logger)
        let task = Task { await watch.run() }
        state.withLock { $0.watches.append(task) }
    }
}
