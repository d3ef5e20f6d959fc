import CeleryWorker
import ChardPostgres
import ChardTenantStore
import Synchronization

/// Tracks which of a worker's shards and vector stores are unavailable, and decides how long their tasks wait in the
/// broker.
final class StoreAvailability: AwaitedServers {
    /// How long a missing server counts as unavailable. After that, a task may start, which shows whether the server
    /// exists by now.
    private static let recheckInterval = Duration.seconds(30)

    /// Marks an awaited name that stands for a tenant instead of a server.
    private static let tenantPrefix = "tenant "

    /// How long a call may wait for a server or for a tenant's move.
    let patience: Duration
    /// The circuit breaker of each PostgreSQL primary and replica.
    let shards: [PostgresURL: ShardHealth]
    private let layout: TenantLayout?
    private let report: @Sendable (ServerOutage) -> Void
    private let state = Mutex(State())

    /// A server that cannot be probed: one that this worker's settings lack, or the primary of a read-only shard.
    private struct MissingServer {
        /// The first outage that was seen for the server.
        let outage: ServerOutage
        let recheckAt: ContinuousClock.Instant
    }

    private struct State {
        /// The circuit breakers of shards and vector stores, by their names.
        var servers: [String: ServerHealth] = [:]
        var missing: [String: MissingServer] = [:]
        var delays = OutageDelays()
        /// Looks up the servers of the tenants that tasks wait for. It is opened when the first such task returns.
        var rows: TenantRows?
    }

    init(_ layout: TenantLayout?, troubles: FailureTracker) {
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
        self.shards = shards
        self.report = report
        patience = layout?.patience ?? .seconds(30)
        state.withLock { [shards] state in
            for shard in shards.values {
                state.servers[shard.server.name] = shard.server
            }
        }
    }

    /// Wraps a vector store in a circuit breaker, and tracks it from now on.
    func watching(_ store: any VectorStore) -> any VectorStore {
        let watched = WatchedVectorStore(store, report: report)
        state.withLock { $0.servers[watched.health.name] = watched.health }
        return watched
    }

    /// Returns the outage behind an error, if waiting can end it. A server that the settings lack counts as an outage,
    /// because a deploy fixes that.
    func outage(behind error: any Error) -> ServerOutage? {
        if let outage = error as? ServerOutage {
            let isWatched = state.withLock { $0.servers[outage.server] != nil }
            return isWatched ? outage : recordMissing(outage.server, cause: outage.cause)
        }

        switch (error as? TenantError, (error as? VectorError)?.kind) {
        case (.unknownServer(let name, _)?, _): return recordMissing(ShardHealth.serverName(name), cause: error)
        case (_, .layout?): return recordMissing("a new vector store", cause: error)
        case (.beingMoved?, _), (_, .moving?): return ServerOutage(server: "a move", cause: error)
        default: return nil
        }
    }

    /// Returns how long a task should wait in the broker because of an outage.
    func delay(after outage: ServerOutage) -> Duration {
        state.withLock { $0.delays.next(outage: outage.duration, now: .now, random: .random(in: 0..<1)) }
    }

    /// Returns the name that a waiting message carries. It names the tenant if there is one, because the tenant may
    /// move while the message waits, and otherwise the server.
    func awaitedName(of outage: ServerOutage) -> String {
        outage.tenant.map { "\(Self.tenantPrefix)\($0)" } ?? outage.server
    }

    /// Returns how much longer a message that waits for this name must wait, or nil if its task may start.
    func delay(for server: String) async -> Duration? {
        if server.hasPrefix(Self.tenantPrefix), let tenant = Int(server.dropFirst(Self.tenantPrefix.count)) {
            return await rows?.outage(of: tenant).map(delay(after:))
        }

        // A message that waits for a shard does not name its tenant, so only running the task shows whether the tenant
        // has moved.
        if shards.values.contains(where: { $0.server.name == server }) { return nil }

        let (health, missing) = state.withLock { ($0.servers[server], $0.missing[server]) }
        if let health { return await health.currentOutage().map(delay(after:)) }
        guard let missing, .now < missing.recheckAt else { return nil }
        report(missing.outage)
        return delay(after: missing.outage)
    }

    func close() async {
        await state.withLock { $0.rows }?.close()
        for server in state.withLock({ Array($0.servers.values) }) { server.close() }
        for shard in shards.values { await shard.close() }
    }

    private var rows: TenantRows? {
        state.withLock { state in
            if state.rows == nil, let layout {
                state.rows = TenantRows(layout, pool: "waiting tasks", health: shards, logger: .errorsOnly)
            }
            return state.rows
        }
    }

    /// Records and reports that a server is missing, and returns the outage for the call that failed.
    private func recordMissing(_ server: String, cause: any Error) -> ServerOutage {
        let outage = ServerOutage(server: server, cause: cause, duration: Self.recheckInterval)
        // Each error names a different tenant. Reporting only the first keeps the outage one problem in the log.
        let firstOutage = state.withLock { state in
            let firstOutage = state.missing[server]?.outage ?? outage
            state.missing[server] = MissingServer(outage: firstOutage, recheckAt: .now + Self.recheckInterval)
            return firstOutage
        }
        report(firstOutage)
        return outage
    }
}
