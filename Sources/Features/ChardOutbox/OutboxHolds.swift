import CeleryWorker
import ChardIO
import Logging
import Synchronization

/// The destinations whose queue is full or unavailable, or whose messages the app cannot build. The drain skips their
/// rows until ``OutboxProbe`` has published one of them.
///
/// A row's destination is its queue, or its task if it names no queue.
final class OutboxHolds: Sendable {
    private struct Hold {
        /// The ID of the first row that failed. Only the probe publishes it while the destination is held.
        let row: Int
        var error: Failure
        var backoff = Backoff(from: .milliseconds(200), to: .seconds(2))
        var nextProbe = MonotonicTime.now
    }

    private struct Failure: Error, CustomStringConvertible {
        let destination: String
        let cause: any Error

        var kind: BrokerError.Kind? { (cause as? BrokerError)?.kind }
        var description: String {
            "rows for \(destination) wait in the outbox: \(cause)"
                + (kind == .rejected ? "; the queue may be full" : "")
        }
    }

    /// The delay after a probe that timed out.
    private static let delayAfterTimeout = Duration.seconds(10)

    private let holds = Mutex<[String: Hold]>([:])
    /// Logs a queue at its limit only once, although it is held and released many times.
    private let log: FailureTracker

    init(logger: Logger) { log = FailureTracker(logger: logger) }

    var destinations: Set<String> { holds.withLock { Set($0.keys) } }

    /// Holds the row's destination, or updates the error of a destination that is already held.
    func hold(_ row: OutboxRow, after error: any Error) {
        let failure = Failure(destination: row.destination, cause: error)
        holds.withLock { holds in
            var hold = holds[row.destination] ?? Hold(row: row.id, error: failure)
            hold.error = failure
            // An unconfirmed probe may still arrive, so each one may become a duplicate.
            if failure.kind == .timedOut, holds[row.destination] != nil, hold.row == row.id {
                hold.nextProbe = MonotonicTime.now.advanced(by: Self.delayAfterTimeout)
            }
            holds[row.destination] = hold
        }
        log.note("relay", failure)
    }

    /// Returns the IDs of the rows to probe now, by destination, and schedules their next probes.
    func takeDueProbes() -> [String: Int] {
        log.review()
        let now = MonotonicTime.now
        return holds.withLock { holds in
            var due: [String: Int] = [:]
            for (destination, var hold) in holds where hold.nextProbe <= now {
                hold.nextProbe = now.advanced(byNanoseconds: hold.backoff.next())
                holds[destination] = hold
                due[destination] = hold.row
            }
            return due
        }
    }

    /// Whether the destination is held because the Python app was unavailable.
    func waitsForApp(_ destination: String) -> Bool {
        holds.withLock { $0[destination]?.error.cause is AppUnavailable }
    }

    func release(_ destination: String) { holds.withLock { $0[destination] = nil } }

    func removeAll() { holds.withLock { $0.removeAll() } }

    /// What the holds mean for the relay's health. The hold with the oldest row decides.
    var verdict: ProcessHealth.Verdict {
        let oldest = holds.withLock { $0.values.min { $0.row < $1.row } }
        guard let error = oldest?.error else { return .fine }
        // A memory or disk alarm stops every queue. So does an app that cannot be imported.
        let stopsAllQueues = error.kind == .blocked || error.cause is AppUnavailable
        return stopsAllQueues ? .failing("\(error)") : .impaired("\(error)")
    }
}
