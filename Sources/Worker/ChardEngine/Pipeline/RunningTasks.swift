import CeleryProtocol
import OrderedCollections
import Synchronization

/// The runs that are under way, for time limits, shutdown and duplicates.
package final class RunningTasks: Sendable {
    private struct Slots {
        var runs: [TaskRun?] = []
        var free: [Int] = []
        var count = 0
        var lastNumber = 0
        /// Digests of runs that outlived the connection that brought them, the oldest first: their messages come again.
        var orphans: OrderedSet<UInt64> = []

        func index(of run: TaskRun) -> Int? {
            let index = run.slot.load(ordering: .relaxed)
            return index >= 0 && runs[index] === run ? index : nil
        }
    }

    /// More than can run at once; of those that are forgotten another start is at worst one too many.
    private static let mostOrphans = 10_000

    private let slots = Mutex(Slots())

    package var count: Int { slots.withLock { $0.count } }

    func insert(_ run: TaskRun) {
        slots.withLock { slots in
            slots.count += 1
            slots.lastNumber += 1
            run.number.store(slots.lastNumber, ordering: .relaxed)
            if let index = slots.free.popLast() {
                slots.runs[index] = run
                run.slot.store(index, ordering: .relaxed)
            } else {
                run.slot.store(slots.runs.count, ordering: .relaxed)
                slots.runs.append(run)
            }
        }
    }

    func remove(_ run: TaskRun) {
        let orphan = run.delivery.isCurrent ? nil : run.identity.digest
        slots.withLock { slots in
            guard let index = slots.index(of: run) else { return }
            slots.count -= 1
            slots.runs[index] = nil
            slots.free.append(index)
            guard let orphan else { return }
            if slots.orphans.count == Self.mostOrphans { slots.orphans.removeFirst() }
            slots.orphans.append(orphan)
        }
    }

    /// Whether the task ended here after the connection that brought it was lost. Says so once.
    func takeOrphan(_ run: TaskRun) -> Bool {
        let digest = run.identity.digest
        return slots.withLock { $0.orphans.remove(digest) != nil }
    }

    package var all: [TaskRun] { slots.withLock { $0.runs.compactMap(\.self) } }

    /// An earlier run of a message with the same identity, if one is under way here. Earlier, so that two copies never
    /// wait for each other.
    func twin(of run: TaskRun) -> TaskRun? {
        let number = run.number.load(ordering: .relaxed)
        let candidates = slots.withLock { slots in
            slots.runs.compactMap(\.self).filter {
                $0.number.load(ordering: .relaxed) < number && $0.message.id == run.message.id
            }
        }
        return candidates.first { $0.identity == run.identity }
    }

    func contains(_ run: TaskRun) -> Bool {
        slots.withLock { $0.index(of: run) != nil }
    }
}
