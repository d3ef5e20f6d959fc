import CeleryWorker
import ChardIO
import ChardPostgres
import Logging

/// Publishes the tasks that transactions have put into the outbox of a PostgreSQL database, at least once.
///
/// Of several relays, the one with the ``RelayLock`` runs an ``OutboxDrain``. The others stand by.
package final class Relay: HealthSource {
    package let kind = "relay"
    package let name: String
    package let tags: [String] = []
    private let celery: Celery
    private let table: OutboxTable
    /// The lock's connection. It is separate from the table's, so that no slow query delays a renewal.
    private let lockPool: PostgresPool
    private let interval: Duration
    private let status: RelayStatus
    private let logger: Logger

    package init(_ celery: Celery, _ url: PostgresURL, interval: Duration) {
        self.celery = celery
        self.interval = interval
        logger = celery.logger
        let options = PostgresPoolOptions(size: 1, acquireTimeout: .seconds(30))
        table = OutboxTable(pool: PostgresPool(url, options: options, logger: celery.logger))
        lockPool = PostgresPool(url, options: options, logger: celery.logger)
        status = RelayStatus(logger: celery.logger)
        name = "relay-\(celery.processID)@\(Hostname.full)"
    }

    /// Runs until its task is cancelled, and then finishes the batches in flight.
    package func run() async {
        logger.info("relay: Starting for \(lockPool.url.endpoint)")
        let watcher = Task { await watchAge() }

        while !Task.isCancelled {
            do {
                try await lockPool.withConnection { try await self.leadIfFree($0) }
            } catch {
                if !Task.isCancelled { status.fail(error) }
                // A relay that cannot work gives the others time to take the lock.
                try? await Task.sleep(for: RelayLock.renewal)
            }
            try? await Task.sleep(for: RelayLock.renewal)
        }

        status.update { $0.isStopping = true }
        watcher.cancel()
        await table.pool.close()
        await lockPool.close()
        logger.info("relay: Shutting down...")
    }

    /// Leads until an error occurs. Returns at once if another relay holds the lock.
    private func leadIfFree(_ connection: PostgresConnection) async throws {
        guard let lock = try await RelayLock.acquire(on: connection) else { return status.recover() }
        logger.info("relay: Leading")
        status.update { $0.isLeading = true }
        defer {
            status.update { $0.isLeading = false }
            status.holds.removeAll()
        }

        let probe = OutboxProbe(celery: celery, table: table, lock: lock, status: status)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await lock.keep() }
            group.addTask { [celery, table, status, interval] in
                try await OutboxDrain(celery: celery, table: table, lock: lock, status: status, interval: interval)
                    .run()
            }
            group.addTask { try await probe.run() }
            defer { group.cancelAll() }
            try await group.next()
        }
    }

    /// Measures the age of the oldest row every second. Every relay does this, because a leader that is stuck cannot
    /// report it.
    private func watchAge() async {
        while !Task.isCancelled {
            do {
                let age = try await table.age()
                let creationTime = age.map { WallClock.seconds - $0 }
                status.update { state in
                    state.oldestRowTime = creationTime
                    state.isAgeKnown = true
                }
            } catch {
                status.update { $0.isAgeKnown = false }
                logger.debug("relay: reading the age of the outbox: \(error)")
            }
            try? await Task.sleep(for: .seconds(1))
        }
    }

    package func health() -> ProcessHealth {
        var health = status.health
        health.warnings = celery.denials.warnings
        return health
    }

    package func metrics() -> [HealthMetric] { status.metrics }
}
