import ChardState
import Synchronization

/// What a worker knows about the sessions that it owns: the fences of its partitions, and its counters.
///
/// A fence is the time, on Redis's clock, of the last heartbeat at which the partition table named this worker as the
/// owner. A later owner therefore has a higher fence, and Redis rejects a write with a lower fence than the session's last.
package final class SessionHost: Sendable {
    package struct Counts: Sendable, Hashable {
        /// Reads from the cache.
        package var hits = 0
        /// Reads from Redis.
        package var misses = 0
        package var writes = 0
        /// Writes that an earlier delivery had applied.
        package var duplicates = 0
        /// Writes that were rejected because another worker had taken over.
        package var stale = 0
    }

    private let fences = Mutex<[Int: Int]>([:])
    /// How many runs write under each name, or have not cleaned up yet.
    private let writing = Mutex<[String: Int]>([:])
    private let totals = Mutex(Counts())

    /// Nil until a task has used a session.
    package var counts: Counts? { totals.withLock { $0 == Counts() ? nil : $0 } }

    func count(_ counter: WritableKeyPath<Counts, Int>) { totals.withLock { $0[keyPath: counter] += 1 } }

    /// Returns how many runs were writing under the name already.
    func beginWriting(_ writer: String) -> Int {
        writing.withLock { writing in
            defer { writing[writer, default: 0] += 1 }
            return writing[writer] ?? 0
        }
    }

    func endWriting(_ writer: String) { writing.withLock { $0[writer] = $0[writer].flatMap { $0 > 1 ? $0 - 1 : nil } } }

    func writers(_ writer: String) -> Int { writing.withLock { $0[writer] ?? 0 } }

    /// 0 if the worker has never owned the partition. A partition that is being handed over keeps its last fence.
    func fence(ofPartition partition: Int) -> Int { fences.withLock { $0[partition] ?? 0 } }

    /// - Parameters:
    ///   - partitions: Those that the table assigns to this worker.
    ///   - time: When it did, in microseconds.
    package func confirm(_ partitions: Set<Int>, at time: Int) {
        fences.withLock { for partition in partitions { $0[partition] = time } }
    }
}

extension Celery {
    package var sessionHost: SessionHost { attachments.one(SessionHost.init) }
}
