import ChardState
import Synchronization

/// What a worker knows about the sessions that it owns: the fences of its partitions, and its counters.
///
/// A fence is the time, on Redis's clock, of the last heartbeat at which the partition table named this worker as the
/// owner. A later owner therefore has a higher fence, and Redis rejects a write with a lower fence than the session's
/// last.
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

    /// Counts a run that writes under a name, and returns how many runs were doing so already.
    func beginWriting(_ writer: String) -> Int {
        writing.withLock { writing in
            defer { writing[writer, default: 0] += 1 }
            return writing[writer] ?? 0
        }
    }

    func endWriting(_ writer: String) {
        writing.withLock { writing in
            let count = writing[writer] ?? 0
            writing[writer] = count > 1 ? count - 1 : nil
        }
    }

    func writers(_ writer: String) -> Int { writing.withLock { $0[writer] ?? 0 } }

    /// The fence of a partition, or 0 if the worker has never owned it. A partition that is being handed over keeps its
    /// last fence.
    func fence(ofPartition partition: Int) -> Int { fences.withLock { $0[partition] ?? 0 } }

    /// Renews the fences after a heartbeat.
    ///
    /// - Parameters:
    ///   - partitions: The partitions that the table assigns to this worker.
    ///   - time: The time of the heartbeat on Redis's clock, in microseconds.
    package func confirm(_ partitions: Set<Int>, at time: Int) {
        fences.withLock { fences in
            for partition in partitions { fences[partition] = time }
        }
    }
}

extension Celery {
    package var sessionHost: SessionHost { attachments.one(SessionHost.init) }
}
