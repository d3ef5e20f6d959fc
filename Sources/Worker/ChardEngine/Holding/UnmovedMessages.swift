import ChardChildProcesses
import Logging
import Synchronization

/// Counts the messages that wait in memory because they cannot be moved now. They do not count against the prefetch.
///
/// During an alarm, their memory is bounded. Otherwise they are countdowns, which Celery holds without a bound too.
final class UnmovedMessages: Sendable {
    private struct Counts {
        /// The messages that wait for their ETA, or for the confirm of something that they have caused.
        var waiting = HeldCount()
        /// The messages that wait for a limit. They count only during an alarm, because they are parked otherwise.
        var limited = HeldCount()
        /// How much the queue adds to a shared prefetch limit.
        var sharedPlaces = 0
    }

    /// Counts bytes against the bound until it is freed.
    final class Charge: Sendable {
        private let owner: UnmovedMessages
        private let size: Int

        init(_ owner: UnmovedMessages, size: Int) {
            self.owner = owner
            self.size = size
            owner.chargedBytes.add(size, ordering: .relaxed)
        }

        deinit { owner.chargedBytes.subtract(size, ordering: .relaxed) }
    }

    /// 256 MB, or an eighth of the container's memory if that is less.
    private static let defaultMemoryLimit = min(256 << 20, (ControlGroup.own.memoryLimit ?? .max) / 8)
    /// The allowance for what a waiting message needs beside its bytes.
    private static let bytesPerMessage = 4096

    private let alarm: BrokerAlarm
    private let logger: Logger
    private let memoryLimit: Int?
    /// The counts of each queue, by the queue's index.
    private let counts = Mutex<[Int: Counts]>([:])
    private let waitingCount = Atomic(0)
    private let limitedCount = Atomic(0)
    /// How many messages are held with or without an alarm, and so do not count against `memoryLimit`.
    private let exemptCount = Atomic(0)
    /// The bytes of the batches that have arrived during an alarm and are still in memory, and of what waits to be sent.
    private let chargedBytes = Atomic(0)
    private let hasWarned = Atomic(false)

    /// - Parameter memoryLimit: In bytes. Nil for the default.
    init(alarm: BrokerAlarm, logger: Logger, memoryLimit: Int? = nil) {
        self.alarm = alarm
        self.logger = logger
        self.memoryLimit = memoryLimit
    }

    // MARK: Counts

    /// Whether any queue may have such messages. It takes no lock.
    var mayExist: Bool { waitingCount.load(ordering: .relaxed) > 0 || alarm.isActive }

    func changeWaiting(by change: Int, in lane: Lane) {
        counts.withLock { $0[lane.index, default: Counts()].waiting.change(by: change) }
        waitingCount.add(change, ordering: .relaxed)
    }

    func changeLimited(by change: Int, in lane: Lane) {
        counts.withLock { $0[lane.index, default: Counts()].limited.change(by: change) }
        limitedCount.add(change, ordering: .relaxed)
    }

    func count(in lane: Lane) -> HeldCount {
        let counts = counts.withLock { $0[lane.index] } ?? Counts()
        return alarm.isActive && lane.mayPark ? counts.waiting + counts.limited : counts.waiting
    }

    /// Records that the queue gets a new consumer.
    func startWindow(in lane: Lane) {
        counts.withLock { counts in
            counts[lane.index]?.waiting.startWindow()
            counts[lane.index]?.limited.startWindow()
        }
    }

    /// How much the queue adds to a prefetch limit that several queues share. It does not grow without memory.
    func sharedPlaces(in lane: Lane) -> Int {
        let count = count(in: lane).count
        let mayGrow = hasMemory
        return counts.withLock { counts in
            let places = mayGrow ? count : min(count, counts[lane.index]?.sharedPlaces ?? 0)
            counts[lane.index]?.sharedPlaces = places
            return places
        }
    }

    // MARK: Memory

    /// - Parameter exemptsWaiting: Whether the messages that wait now would also be held without the alarm.
    func alarmBegan(exemptsWaiting: Bool) {
        exemptCount.store(exemptsWaiting ? waitingCount.load(ordering: .relaxed) : 0, ordering: .relaxed)
        hasWarned.store(false, ordering: .relaxed)
    }

    /// Returns a batch that has just arrived. During an alarm, its bytes count until the returned batch is freed.
    @inline(__always)
    func counting(_ batch: DeliveryBatch) -> DeliveryBatch {
        guard alarm.isActive else { return batch }
        let charge = Charge(self, size: batch.bytes.count)
        return DeliveryBatch(bytes: batch.bytes, deliveries: batch.deliveries, attachment: charge)
    }

    /// Whether more messages may be taken in beside the unmoved ones. It warns once in each alarm if not.
    var hasMemory: Bool {
        guard alarm.isActive else { return true }
        let count = waitingCount.load(ordering: .relaxed) + limitedCount.load(ordering: .relaxed)
        let allowance = max(0, count - exemptCount.load(ordering: .relaxed)) * Self.bytesPerMessage
        let limit = memoryLimit ?? Self.defaultMemoryLimit
        if chargedBytes.load(ordering: .relaxed) + allowance < limit { return true }

        if !hasWarned.exchange(true, ordering: .relaxed) {
            logger.warning(
                """
                holding \(count.counted("message")) in memory, because the broker blocks publishing, which has used \
                the allowed \(limit >> 20) MB; other tasks wait behind them, so free memory or disk space on the broker
                """
            )
        }
        return false
    }
}
