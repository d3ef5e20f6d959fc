import ChardIO
import ChardPostgres
import Synchronization

/// The advisory lock of the leading relay. Relays of 0.1.0 take the same lock for their session.
///
/// The lock belongs to an open transaction. PostgreSQL therefore ends it if the leader freezes, and a transaction pooler
/// keeps the leader on one server connection.
final class RelayLock: Sendable {
    struct Expired: Error, CustomStringConvertible {
        let description = "the leader's lock was not renewed in time; this process or the database was stalled"
    }

    static let renewal = Duration.milliseconds(500)
    /// The first letters of "chard outbox".
    private static let key = 0x63_68_6f_75
    /// Shorter than the timeout in `begin`, so that a stalled leader stops before another one starts.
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
    private let renewed: Mutex<MonotonicTime>

    private init(_ connection: PostgresConnection, since start: MonotonicTime) {
        self.connection = connection
        renewed = Mutex(start)
    }

    /// Returns nil if another relay leads. The lock ends with the connection's turn.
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
            renewed.withLock { $0 = start }
        }
    }

    /// Call this before publishing: after a stall, another relay may have sent the same rows.
    func check() throws {
        guard MonotonicTime.now < renewed.withLock({ $0 }).advanced(by: Self.validity) else { throw Expired() }
    }
}
