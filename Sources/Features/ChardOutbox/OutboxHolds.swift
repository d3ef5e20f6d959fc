import CeleryWorker
import ChardIO
import Logging
import Synchronization

/// The lanes whose queue is full or unavailable, or whose messages the app cannot build. The drain skips their rows until
/// ``OutboxProbe`` gets one through.
///
/// A lane is all rows that name one queue, or all rows of one task that name no queue.
final class OutboxHolds: Sendable {
    private struct Hold {
        /// The first row that failed. Only the probe publishes it while the lane is held.
        let row: Int
        var error: Failure
        var backoff = Backoff(from: .milliseconds(200), to: .seconds(2))
        var nextProbe = MonotonicTime.now
    }

    private struct Failure: Error, CustomStringConvertible {
        let lane: String
        let cause: any Error

        var kind: BrokerError.Kind? { (cause as? BrokerError)?.kind }
        var description: String {
            "rows for \(lane) wait in the outbox: \(cause)" + (kind == .rejected ? "; the queue may be full" : "")
        }
    }

    private let holds = Mutex<[String: Hold]>([:])
    /// A queue at its limit is held and released many times, but is logged once.
    private let log: FailureTracker

    init(logger: Logger) { log = FailureTracker(logger: logger) }

    var lanes: Set<String> { holds.withLock { Set($0.keys) } }

    func hold(_ row: OutboxRow, after error: any Error) {
        let failure = Failure(lane: row.lane, cause: error)
        holds.withLock { holds in
            var hold = holds[row.lane] ?? Hold(row: row.id, error: failure)
            hold.error = failure
            // An unconfirmed probe may still arrive, so each one may become a duplicate.
            if failure.kind == .timedOut, holds[row.lane] != nil, hold.row == row.id {
                hold.nextProbe = MonotonicTime.now.advanced(by: .seconds(10))
            }
            holds[row.lane] = hold
        }
        log.note("relay", failure)
    }

    /// The rows to probe now, by lane.
    func takeDue() -> [String: Int] {
        log.review()
        let now = MonotonicTime.now
        return holds.withLock { holds in
            var due: [String: Int] = [:]
            for (lane, var hold) in holds where hold.nextProbe <= now {
                hold.nextProbe = now.advanced(byNanoseconds: hold.backoff.next())
                holds[lane] = hold
                due[lane] = hold.row
            }
            return due
        }
    }

    func waitsForApp(_ lane: String) -> Bool { holds.withLock { $0[lane]?.error.cause is AppUnavailable } }

    func release(_ lane: String) { holds.withLock { $0[lane] = nil } }

    func removeAll() { holds.withLock { $0.removeAll() } }

    var verdict: ProcessHealth.Verdict {
        let oldest = holds.withLock { $0.values.min { $0.row < $1.row } }
        guard let error = oldest?.error else { return .fine }
        // A memory or disk alarm stops every queue. So does an app that cannot be imported.
        return error.kind == .blocked || error.cause is AppUnavailable ? .failing("\(error)") : .impaired("\(error)")
    }
}
