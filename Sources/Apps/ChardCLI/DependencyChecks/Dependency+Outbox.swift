import CeleryMonitor
import CeleryWorker
import ChardAlerts
import ChardOutbox
import ChardPostgres
import Synchronization

extension Dependency {
    /// The database of the transactional outbox, and its relay.
    static func outbox(_ configuration: WorkerConfiguration, writes: Bool) -> [Dependency] {
        guard let url = configuration.section(RelaySettings.self).url else { return [] }

        let pool = pool(url)
        let id = ID("postgres:outbox")
        let database = Dependency.postgres(
            id,
            "Outbox database",
            subject: "The outbox database",
            pool,
            setting: "relay.url",
            writes ? Access(tables: "outbox", privileges: ["SELECT", "DELETE"]) : .connect
        )

        let watch = RelayWatch(pool)
        var relay = Dependency(ID("relay"), "Relay") { try await watch.check() }
        relay.needs = [id, .broker]
        return [database, relay]
    }
}

/// Judges the relay by its lock and by the rows that it leaves in the outbox.
private final class RelayWatch: Sendable {
    /// How many seconds the outbox's first row may wait before the relay counts as stuck.
    private static let maxWaitSeconds = 15.0

    /// Returns one row with these columns: whether a relay holds its lock, the first row's ID, that row's age in
    /// seconds, its destination, and the number of rejected tasks.
    private static let statement = """
        SELECT EXISTS (
            SELECT FROM pg_locks WHERE locktype = 'advisory' AND classid = 0 AND objid = 1667788661 AND objsubid = 1
              AND granted AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
          ),
          first.id, date_part('epoch', clock_timestamp()) - date_part('epoch', first.created),
          coalesce('queue ' || first.queue, 'task ' || first.name),
          (SELECT count(*) FROM (SELECT FROM chard.outbox_refused LIMIT 1000) refused)
        FROM (SELECT 1) one LEFT JOIN (SELECT * FROM chard.outbox ORDER BY id LIMIT 1) first ON true
        """

    private let pool: PostgresPool
    /// The ID of the outbox's first row at the previous check.
    private let previousFirstID = Mutex<Int?>(nil)

    init(_ pool: PostgresPool) { self.pool = pool }

    func check() async throws -> DependencyCondition {
        let row: PostgresRow
        do throws(PostgresError) {
            row = try await pool.query(Self.statement)[0]
        } catch {
            guard error.isMissingTable else { throw error }
            let advice = "Run chard relay install, or correct relay.url."
            return .failing("not installed", "The outbox is not installed in its database.", advice: advice)
        }

        guard try row.bool(0) else {
            return .failing(
                "not running",
                "No relay is running, so tasks in the outbox are not sent.",
                advice: "Start chard relay. If one is running, see its log."
            )
        }

        // While a relay works through a backlog, the first row is old, but it changes.
        let firstID = try row.nullableInt(1)
        let isUnchanged = previousFirstID.withLock { previousID in
            defer { previousID = firstID }
            return previousID == firstID
        }
        if isUnchanged, try row.nullableDouble(2) ?? 0 > Self.maxWaitSeconds {
            return .failing(
                "stuck",
                "The relay cannot send the outbox's tasks for \(try row.text(3).prefix(200)).",
                advice: "Their queue may be full or unavailable. See the log of chard relay."
            )
        }

        guard try row.int(4) > 0 else { return .ok() }
        return .degraded(
            "rejected tasks",
            "The relay has set aside tasks that cannot be published.",
            advice:
                "Read the reasons in chard.outbox_refused. Then delete the rows, or run SELECT chard.retry_refused()."
        )
    }
}
