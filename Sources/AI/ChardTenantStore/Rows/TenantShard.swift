import ChardAIClients
import ChardPostgres
import Foundation
import Logging
import Synchronization

/// One server as a worker uses it: as the limited role `chard_tenant`, whatever the URL's user may do.
package final class TenantShard: Sendable {
    package let name: String
    package let primary: PostgresPool
    let partitions = PartitionCache()
    private let replicas: [PostgresPool]
    private let health: [PostgresURL: ShardHealth]
    private let turn = Atomic<Int>(0)
    /// When what old tasks wrote is to be forgotten again.
    private let nextTidying = Mutex(ContinuousClock.now + .seconds(60))

    /// - Parameter pool: The name of the bulkhead, for the server's list of connections.
    init(_ server: TenantLayout.Server, size: Int, pool: String, health: [PostgresURL: ShardHealth], logger: Logger) {
        name = server.name
        self.health = health
        // Superusers and roles with BYPASSRLS are not held by row-level security; a role set at login is.
        let options = PostgresPoolOptions(
            size: size,
            settings: ["role": "chard_tenant", "application_name": "chard \(pool)", "datestyle": "ISO"]
        )
        // `health` reports an outage. Its probes would make each pool repeat that every second.
        var logger = logger
        if !health.isEmpty { logger.logLevel = max(logger.logLevel, .error) }
        primary = PostgresPool(server.url, options: options, logger: logger)
        replicas = server.replicas.map { PostgresPool($0, options: options, logger: logger) }
        for pool in [primary] + replicas { health[pool.url]?.add(pool) }
    }

    var hasReplicas: Bool { !replicas.isEmpty }

    func currentOutage() async -> ServerOutage? { await health[primary.url]?.server.currentOutage() }

    /// The next replica in turn; nil without any.
    var replica: PostgresPool? {
        guard !replicas.isEmpty else { return nil }
        return replicas[turn.wrappingAdd(1, ordering: .relaxed).oldValue & Int.max % replicas.count]
    }

    /// Runs calls to the primary or a replica that are safe to repeat, unless that server is known to be down.
    func call<Value: Sendable>(
        on pool: PostgresPool,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        guard let health = health[pool.url] else { return try await body() }
        return try await health.call(body)
    }

    /// Once an hour, forgets that tasks wrote more than 30 days ago; more often while there is much to forget.
    func tidyIfDue() async {
        let now = ContinuousClock.now
        let isDue = nextTidying.withLock { next in
            guard now >= next else { return false }
            next = now + .seconds(3_600)
            return true
        }
        guard isDue else { return }
        // What fails now is done in an hour.
        let rows = try? await primary.query("SELECT chard.forget_writes(interval '30 days') AS count")
        if let count = try? rows?.first?.int("count"), count == 10_000 {
            nextTidying.withLock { $0 = now + .seconds(1) }
        }
    }

    func close() async {
        for pool in [primary] + replicas { await pool.close() }
    }

    /// The partition of a tenant of this server; it and those ahead of it are made if need be.
    func partition(of tenant: Int, _ layout: TenantLayout) async throws -> PartitionCache.Partition {
        if let known = partitions.partition(of: tenant) { return known }
        let rows = try await primary.query(
            "SELECT name, first, last FROM chard.ensure_partition($1, $2, $3)",
            [.int(tenant), .int(layout.partitionWidth), .int(layout.partitionsAhead)]
        )
        guard let row = rows.first else {
            throw PostgresError(.invalid, "the partition for tenant \(tenant) was not created")
        }
        let partition = PartitionCache.Partition(
            first: try row.int("first"),
            last: try row.int("last"),
            name: try row.text("name")
        )
        partitions.add(partition)
        return partition
    }
}
