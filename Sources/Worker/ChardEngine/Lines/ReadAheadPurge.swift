import ChardIO
import Synchronization

/// Deletes the parked messages that this worker has read ahead from an overflow queue, when their queue is purged. The
/// purge itself does not reach them, and they may wait for hours.
final class ReadAheadPurge: EngineComponent {
    /// The time of a queue's last purge as the store had it, and when this worker began to ask.
    private struct Reading {
        var purgeTime: Int?
        var time: MonotonicTime
    }

    let resources: EngineResources
    /// The last readings, by queue index.
    private let readings = Mutex<[Int: Reading]>([:])

    init(_ resources: EngineResources) { self.resources = resources }

    /// Call it once a second. A purge between two readings has followed all that was read ahead before the first one, so
    /// no clocks of two machines are compared.
    func check() async throws {
        let queues = pool.runners.read(\.queuesWithReadAhead)
        guard !queues.isEmpty else { return }
        let now = clock.now
        let purgeTimes = try await celery.purgeTimes()

        for index in queues.sorted() {
            let lane = pool.lanes[index]
            let reading = Reading(purgeTime: purgeTimes[ParkedMessage.holdingQueuePrefix + lane.queue.name], time: now)
            guard let previous = readings.withLock({ $0.updateValue(reading, forKey: index) }) else { continue }
            guard reading.purgeTime != nil, reading.purgeTime != previous.purgeTime else { continue }

            for entry in pool.runners.change({ $0.removeReadAhead(lane: index, before: previous.time) }) {
                outbox.append(Delivery(entry, lane: lane, hasSlot: false), .acknowledge)
            }
            outbox.flush()
        }
    }
}
