import CeleryWorker
import ChardAIClients
import ChardHTTP
import ChardInference
import ChardPostgres
import ChardTenantStore
import Synchronization

/// Tracks which of a worker's shards, vector stores and models are unavailable, and decides how long their tasks wait
/// in the broker.
final class ServerAvailability: AwaitedServers {
    /// How long a missing server counts as unavailable. After that, a task may start, which shows whether the server
    /// exists by now.
    private static let recheckInterval = Duration.seconds(30)

    /// The value of `patience` for a worker without shards.
    private static let defaultPatience = Duration.seconds(30)

    /// How long a call may wait for a server or for a tenant's move.
    let patience: Duration
    /// The same for a model, if the task cannot wait in the broker. A server may take minutes to load it.
    var modelPatience: Duration { models.configuration.limits.beginning }
    /// The circuit breaker of each PostgreSQL primary and replica.
    let shards: [PostgresURL: ShardHealth]
    private let layout: TenantLayout?
    private let models: InferenceService
    private let report: @Sendable (ServerOutage) -> Void
    private let state = Mutex(State())

    /// A server that cannot be probed: one that this worker's settings lack, or the primary of a read-only shard.
    private struct MissingServer {
        /// The first outage that was seen for the server.
        let outage: ServerOutage
        let recheckAt: ContinuousClock.Instant
    }

    /// Why a call has failed, if waiting can help.
    private enum Obstacle {
        /// A circuit breaker has reported this outage.
        case outage(ServerOutage)
        /// Nothing watches the resource, so only a later call shows whether it is back.
        case missing(AwaitedResource, cause: any Error)
        case move
    }

    /// How this worker learns whether a resource is available.
    private enum Tracking {
        case watched(ServerHealth)
        case missing(MissingServer)
        case untracked
    }

    private struct State {
        /// The circuit breakers of shards and vector stores, by their names.
        var servers: [String: ServerHealth] = [:]
        /// The bounds on the calls to vector stores, by their names.
        var bounds: [String: ServerChoice.Server] = [:]
        var missing: [AwaitedResource: MissingServer] = [:]
        var delays = OutageDelays()
        /// Looks up the servers of the tenants that tasks wait for. It is opened when the first such task returns.
        var rows: TenantRows?

        func tracking(of resource: AwaitedResource) -> Tracking {
            if case .server(let name) = resource, let health = servers[name] { return .watched(health) }
            if let server = missing[resource] { return .missing(server) }
            return .untracked
        }
    }

    init(_ layout: TenantLayout?, models: InferenceService, troubles: FailureTracker) {
        let report: @Sendable (ServerOutage) -> Void = { outage in
            troubles.note("tasks for \(outage.server) wait in the broker", outage, isBypassed: true)
        }

        var shards: [PostgresURL: ShardHealth] = [:]
        for server in layout?.servers ?? [] {
            for (number, url) in server.replicas.enumerated() {
                shards[url] = ShardHealth("\(server.name) (replica \(number + 1))", url: url) {
                    troubles.note("reading from the primary instead", $0, isBypassed: true)
                }
            }
            shards[server.url] = ShardHealth(server.name, url: server.url, report: report)
        }

        self.layout = layout
        self.models = models
        self.shards = shards
        self.report = report
        patience = layout?.patience ?? Self.defaultPatience
        state.withLock { [shards] state in
            for shard in shards.values {
                state.servers[shard.server.name] = shard.server
            }
        }
    }

    /// Wraps a vector store in a circuit breaker, and tracks it from now on.
    func watching(_ store: any VectorStore, maxCalls: Int?) -> any VectorStore {
        let watched = WatchedVectorStore(store, maxCalls: maxCalls, report: report)
        state.withLock { state in
            state.servers[watched.health.name] = watched.health
            for case let bound? in [watched.readBound, watched.writeBound] { state.bounds[bound.name] = bound }
        }
        return watched
    }

    func servers(for service: String) -> [ServerChoice.Server] {
        state.withLock { $0.bounds[service] }.map { [$0] } ?? models.servers(for: service)
    }

    func close() async {
        await state.withLock { $0.rows }?.close()
        for server in state.withLock({ Array($0.servers.values) }) { server.close() }
        for shard in shards.values { await shard.close() }
    }

    // MARK: When a call fails

    /// Handles the error of a failed call, and returns the outage that its task should wait for.
    ///
    /// A server that the settings lack counts as an outage, because a deploy fixes that. It is recorded and reported
    /// here, since it has no circuit breaker that would.
    ///
    /// - Returns: Nil if waiting cannot help.
    func outage(behind error: any Error) -> ServerOutage? {
        guard let obstacle = classify(error) else { return nil }
        switch obstacle {
        case .outage(let outage): return outage
        case .missing(let resource, let cause): return recordMissing(resource, cause: cause)
        case .move: return ServerOutage(server: AwaitedResource.move.name, cause: error)
        }
    }

    private func classify(_ error: any Error) -> Obstacle? {
        switch error {
        case let outage as ServerOutage:
            let isWatched = outage.isOfModel || state.withLock { $0.servers[outage.server] != nil }
            return isWatched ? .outage(outage) : .missing(AwaitedResource(name: outage.server), cause: outage.cause)
        case TenantError.unknownServer(let name, _):
            return .missing(.server(ShardHealth.serverName(name)), cause: error)
        case TenantError.beingMoved:
            return .move
        case let vectorError as VectorError:
            switch vectorError.kind {
            case .layout: return .missing(.newVectorStore, cause: error)
            case .moving: return .move
            default: return nil
            }
        default:
            return nil
        }
    }

    /// Records and reports that a server is missing, and returns the outage for the call that failed.
    private func recordMissing(_ resource: AwaitedResource, cause: any Error) -> ServerOutage {
        let outage = ServerOutage(server: resource.name, cause: cause, duration: Self.recheckInterval)
        // Each error names a different tenant. Reporting only the first keeps the outage one problem in the log.
        let firstOutage = state.withLock { state in
            let firstOutage = state.missing[resource]?.outage ?? outage
            state.missing[resource] = MissingServer(outage: firstOutage, recheckAt: .now + Self.recheckInterval)
            return firstOutage
        }
        report(firstOutage)
        return outage
    }

    /// Returns how long a task should wait in the broker because of an outage.
    func delay(after outage: ServerOutage) -> Duration {
        state.withLock { state in
            state.delays.next(
                outage: outage.duration,
                atLeast: outage.retryAfter,
                now: .now,
                random: .random(in: 0..<1)
            )
        }
    }

    /// Returns the name that a waiting message carries. It names the tenant if there is one, because the tenant may
    /// move while the message waits, and otherwise the server.
    func awaitedName(of outage: ServerOutage) -> String {
        guard let tenant = outage.tenant else { return outage.server }
        return AwaitedResource.tenant(tenant).name
    }

    // MARK: When a waiting message returns

    /// Returns how much longer a message that waits for this name must wait, or nil if its task may start.
    func delay(for name: String) async -> Duration? {
        let outage: ServerOutage?
        switch AwaitedResource(name: name) {
        case .tenant(let tenant):
            outage = await openRows()?.outage(of: tenant)
        case .model(let model):
            outage = await models.outage(of: model)
        case .server(let server) where isShard(server):
            // The message does not name its tenant, so only running the task shows whether the tenant has moved.
            outage = nil
        case let resource:
            outage = await recheck(resource)
        }
        return outage.map(delay(after:))
    }

    /// Names a tenant's shard, so that all its tenants have one bottleneck.
    func displayName(of awaited: String) async -> String {
        guard case .tenant(let tenant) = AwaitedResource(name: awaited) else { return awaited }
        return await openRows()?.outage(of: tenant)?.server ?? "a shard"
    }

    private func isShard(_ server: String) -> Bool {
        shards.values.contains { $0.server.name == server }
    }

    /// Probes a watched server, or reports again that one is missing. Returns the outage if it continues.
    private func recheck(_ resource: AwaitedResource) async -> ServerOutage? {
        switch state.withLock({ $0.tracking(of: resource) }) {
        case .watched(let health):
            return await health.currentOutage()
        case .missing(let server) where .now < server.recheckAt:
            report(server.outage)
            return server.outage
        case .missing, .untracked:
            return nil
        }
    }

    /// Opens the store of tenants' rows unless it is open. Returns nil for a worker without shards.
    private func openRows() -> TenantRows? {
        state.withLock { state in
            if state.rows == nil, let layout {
                state.rows = TenantRows(layout, pool: "waiting tasks", health: shards, logger: .errorsOnly)
            }
            return state.rows
        }
    }
}
