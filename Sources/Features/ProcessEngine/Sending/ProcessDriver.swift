import CeleryWorker
import ChardPostgres
import ChardServices
import Synchronization

/// The registration of this engine. While its heartbeat continues, no other engine sends its messages.
actor ProcessDriver {
    /// The owner of messages that clients leave for any worker to send.
    static let anyWorker = 0
    /// The time without a heartbeat after which other engines take over, as a PostgreSQL interval.
    static let takeoverTimeout = "5 s"

    private let pool: PostgresPool
    private let name: String
    private let celery: Celery
    private var registration: Task<Int, any Error>?
    private var heartbeats: Task<Void, Never>?
    private let messageCount = Atomic(0)

    init(_ pool: PostgresPool, name: String, celery: Celery) {
        self.pool = pool
        self.name = name
        self.celery = celery
    }

    /// The driver's ID. The driver is registered on first use.
    func id() async throws -> Int {
        if let registration { return try await registration.value }

        let newRegistration = Task { [pool, name] in try await Self.register(name, in: pool) }
        registration = newRegistration
        do {
            let id = try await newRegistration.value
            if heartbeats == nil {
                heartbeats = Task { await Self.sendHeartbeats(pool, id, celery) }
            }
            return id
        } catch {
            registration = nil
            throw error
        }
    }

    private static func register(_ name: String, in pool: PostgresPool) async throws -> Int {
        let sql = "INSERT INTO chard.process_drivers (name, seen) VALUES ($1, now()) RETURNING id"
        do {
            return try await pool.query(sql, [.text(name)])[0].int(0)
        } catch  where error.isMissingTable {
            // No definition has been published yet.
            try await ProcessSchema.install(pool)
            return try await pool.query(sql, [.text(name)])[0].int(0)
        }
    }

    /// Continues under a new ID. The messages of a transaction whose COMMIT got no response are then taken over
    /// like those of a dead worker.
    func renew() {
        heartbeats?.cancel()
        heartbeats = nil
        registration = nil
    }

    private static func sendHeartbeats(_ pool: PostgresPool, _ id: Int, _ celery: Celery) async {
        await BackgroundLoop("sending the heartbeat of the process engine", every: .seconds(1), for: celery) { _ in
            _ = try await pool.query("UPDATE chard.process_drivers SET seen = now() WHERE id = $1", [.int(id)])
            return nil
        }.run()
    }

    /// A unique message ID, which has the driver's ID in its upper bits and a counter in the lower 36.
    nonisolated func nextMessage(of driver: Int) -> Int {
        driver << 36 | messageCount.add(1, ordering: .relaxed).newValue
    }

    /// Ends the registration, so that other engines take over the remaining messages at once.
    func close() async {
        heartbeats?.cancel()
        guard let id = try? await registration?.value else { return }
        _ = try? await pool.query("DELETE FROM chard.process_drivers WHERE id = $1", [.int(id)])
    }
}
