import CeleryWorker
import ChardPostgres
import ChardTenantStore
import Synchronization

/// Which of a worker's shards and vector stores are unavailable, and how long their tasks wait in the broker.
final class StoreAvailability: AwaitedServers {
    /// A missing server is looked for again after this time, by letting a task start.
    private static let missingTime = Duration.seconds(30)

    private static let tenantPrefix = "tenant "

    let patience: Duration
    let shards: [PostgresURL: ShardHealth]
    private let layout: TenantLayout?
    private let report: @Sendable (ServerOutage) -> Void
    private let state = Mutex(State())

    private struct State {
        var servers: [String: ServerHealth] = [:]
        /// Servers that cannot be probed: those that this worker's settings lack, and the primary of a read-only shard.
        var missing: [String: (outage: ServerOutage, until: ContinuousClock.Instant)] = [:]
        var delays = OutageDelays()
        /// Finds the tenants that tasks wait for. It is opened for the first of them.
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
            for shard in shards.values { state.servers[shard.server.name] = shard.server }
        }
    }

    func watching(_ store: any VectorStore) -> any VectorStore {
        let watched = WatchedVectorStore(store, report: report)
        state.withLock { $0.servers[watched.health.name] = watched.health }
        return watched
    }

    /// The outage behind an error, if waiting can end it. Settings that lack a server count, because a deploy fixes them.
    func outage(behind error: any Error) -> ServerOutage? {
        if let outage = error as? ServerOutage {
            let isWatched = state.withLock { $0.servers[outage.server] != nil }
            return isWatched ? outage : missing(outage.server, outage.cause)
        }
        switch (error as? TenantError, (error as? VectorError)?.kind) {
        case (.unknownServer(let name, _)?, _): return missing(ShardHealth.serverName(name), error)
        case (_, .layout?): return missing("a new vector store", error)
        case (.beingMoved?, _), (_, .moving?): return ServerOutage(server: "a move", cause: error)
        default: return nil
        }
    }

    func delay(after outage: ServerOutage) -> Duration {
        state.withLock { $0.delays.next(outage: outage.duration, now: .now, random: .random(in: 0..<1)) }
    }

    /// What a waiting message names: its tenant, which may move while it waits, or else the server.
    func awaitedName(of outage: ServerOutage) -> String {
        outage.tenant.map { "\(Self.tenantPrefix)\($0)" } ?? outage.server
    }

    func delay(for server: String) async -> Duration? {
        if server.hasPrefix(Self.tenantPrefix), let tenant = Int(server.dropFirst(Self.tenantPrefix.count)) {
            return await rows?.outage(of: tenant).map(delay(after:))
        }
        // Such a message does not name its tenant, so only running the task shows whether that has moved.
        if shards.values.contains(where: { $0.server.name == server }) { return nil }
        let (health, missing) = state.withLock { ($0.servers[server], $0.missing[server]) }
        if let health { return await health.currentOutage().map(delay(after:)) }
        guard let missing, .now < missing.until else { return nil }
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

    private func missing(_ server: String, _ error: any Error) -> ServerOutage {
        let (outage, first) = state.withLock { state in
            let outage = ServerOutage(server: server, cause: error, duration: Self.missingTime)
            // The error names a tenant. Reporting only the first keeps it one problem in the log.
            let first = state.missing[server]?.outage ?? outage
            state.missing[server] = (first, .now + Self.missingTime)
            return (outage, first)
        }
        report(first)
        return outage
    }
}
