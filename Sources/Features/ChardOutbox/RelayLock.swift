import ChardIO
import ChardPostgres
import Synchronization

/// The advisory lock of the leading relay. Relays of 0.1.0 take the same lock for their session.
///
/// The lock belongs to an open transaction. PostgreSQL therefore ends it if the leader freezes, and a transaction
/// pooler keeps the leader on one server connection.
final class RelayLock: Sendable {
    struct Expired: Error, CustomStringConvertible {
        let description = "the leader's lock was not renewed in time; this process or the database was stalled"
    }

    /// The interval between two renewals, and between two attempts to take the lock.
    static let renewal = Duration.milliseconds(500)
    /// The ID of the advisory lock: "chou" in ASCII, for "chard outbox".
    private static let key = 0x63_68_6f_75
    /// How long a renewal is valid. It is shorter than the timeout in `begin`, so that a stalled leader stops before
    /// another one starts.
    private static let validity = Duration.seconds(8)
    /// READ COMMITTED keeps no snapshot that would delay vacuum. READ WRITE fails on a replica.
    private static let begin = """
        BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE; SET LOCAL idle_in_transaction_session_timeout = '10s'
        """
    /// Starts a new transaction, so that none grows old. A session lock bridges the gap, within one round trip.
    private static let renew = """
        SELECT pg_advisory_lock(\(key)); COMMIT; \(begin); \
        SELECT pg_advisory_xact_lock(\(key)), pg_advisory_unlock(\(key))
        """

    private let connection: PostgresConnection
    private let lastRenewal: Mutex<MonotonicTime>

    private init(_ connection: PostgresConnection, since start: MonotonicTime) {
        self.connection = connection
        lastRenewal = Mutex(start)
    }

    /// Takes the lock, or returns nil if another relay leads. The lock ends when the connection returns to its pool.
    static func acquire(on connection: PostgresConnection) async throws -> RelayLock? {
        let start = MonotonicTime.now
        try await connection.script(begin)
        guard try await connection.query("SELECT pg_try_advisory_xact_lock(\(key))")[0].bool(0) else { return nil }
        return RelayLock(connection, since: start)
    }

    /// Renews the lock until the task is cancelled or the lock is lost.
    func keep() async throws {
        while true {
            try await Task.sleep(for: Self.renewal)
            let start = MonotonicTime.now
            // A cancelled renewal could leave the session lock on a pooler's connection.
            try await Task { [connection] in try await connection.script(Self.renew) }.value
            lastRenewal.withLock { $0 = start }
        }
    }

    /// Throws if the lock was not renewed in time. Call this before publishing, because after a stall another relay may
    /// have sent the same rows.
    func check() throws {
        guard MonotonicTime.now < lastRenewal.withLock({ $0 }).advanced(by: Self.validity) else { throw Expired() }
    }
}
