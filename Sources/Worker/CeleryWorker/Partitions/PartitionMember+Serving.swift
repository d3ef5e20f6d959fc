import CeleryProtocol
import Synchronization

/// Starts and hands over the partitions that a worker consumes.
extension PartitionMember {
    /// The partitions that are consumed here or not handed over yet.
    var servedPartitions: Set<Int> {
        let served = pool.lanes.all.filter {
            $0.isConsumed.load(ordering: .relaxed) || $0.isReleasing.load(ordering: .relaxed)
        }
        return Set(served.compactMap { $0.queue.partition?.number })
    }

    /// Consumes these partitions and hands over all others.
    func servePartitions(_ wanted: Set<Int>) {
        guard !broker.isDraining.load(ordering: .relaxed) else { return }
        var missing = wanted
        for lane in pool.lanes.all {
            guard let number = lane.queue.partition?.number else { continue }
            let isConsumed = lane.isConsumed.load(ordering: .relaxed)
            if isConsumed { missing.remove(number) }
            if isConsumed, !wanted.contains(number) { releasePartition(lane) }
        }
        for number in missing.sorted() { pool.consume(settings.queue(number)) }
    }

    /// Hands a partition over when its running task has ended. The other messages keep their order.
    private func releasePartition(_ lane: Lane) {
        lane.isReleasing.store(true, ordering: .relaxed)
        lane.isConsumed.store(false, ordering: .relaxed)
        broker.submit(.release(lane))
    }
}
