import ChardIO
import DequeModule
import Synchronization

/// Decides which delivery of a worker's queues starts next. It has no lock and no I/O.
///
/// Each queue has slots of its own, so that ten training tasks never take the slot of an inference task. Among the
/// queues that have both a delivery and a free slot, the one with the highest priority is served. A priority that has
/// waited for `patience` starts of others goes first, so that the lowest is slow but never starved.
///
/// In kombu's order, messages start in the order of their fetches. Within one fetch, a message's own priority counts
/// before that of its queue.
///
/// Arguments with the label `lane` are the index of a queue.
package struct PriorityDispatch {
    /// A delivery in its batch, or the turn of a line.
    package struct Entry: Sendable {
        enum Rank: Sendable {
            /// A message that starts in the order of its arrival.
            case queued
            /// A message whose delay has ended, so that it is older than the queued ones.
            case due
            /// A message that starts again before the others of its partition.
            case first
            /// The turn of a line, which has no message yet.
            case turn
        }

        /// The start of a task that has won its slot against others, and is charged for its time there.
        struct Contest: Sendable {
            var start: MonotonicTime
            /// Whether the winner was a due task. Nil unless a due task and another task were both waiting.
            var isDue: Bool?
            /// The fairness share that is charged. Nil unless fair turns were waiting.
            var share: Share?
            /// How long the turn took to get its message, which is not charged.
            var unused = Duration.zero
        }

        package var batch: DeliveryBatch
        package var index: Int
        /// Identifies the channel that delivered the message. An acknowledgement is valid only on that channel.
        package var epoch: Int
        /// When this worker received the message.
        var receivedAt: MonotonicTime?
        var rank = Rank.queued
        /// Whether `task-received` has been sent for the message.
        var isAnnounced = false
        /// Whether the message was already waiting at the last call of `announceWaiting`.
        var wasSeen = false
        /// Whether the message's queue takes only what it can start. If the message waited behind those of other
        /// queues, it would be moved to other workers again and again.
        var isForFreeSlot = false
        /// Orders the entries of one queue by their arrival.
        var number = 0
        /// The holding queue that the message was fetched from.
        var holdingQueue: Int32?
        private var rare = OutOfLine<Rare>()

        private struct Rare: RareFields {
            var passed = GateRecord()
            var contest: Contest?
            var turn: Turn?
            var needs: Needs?
            var message: TaskMessage?
        }

        /// The decoded message, if it was decoded while it waited.
        var message: TaskMessage? {
            get { rare.isUntouched ? nil : rare.fields.message }
            set { rare.fields.message = newValue }
        }

        var passed: GateRecord {
            get { rare.isUntouched ? GateRecord() : rare.fields.passed }
            set { rare.fields.passed = newValue }
        }

        var contest: Contest? {
            get { rare.isUntouched ? nil : rare.fields.contest }
            set { rare.fields.contest = newValue }
        }

        var turn: Turn? {
            get { rare.isUntouched ? nil : rare.fields.turn }
            set { rare.fields.turn = newValue }
        }

        /// The message's needs, while it belongs to a line.
        var needs: Needs? {
            get { rare.isUntouched ? nil : rare.fields.needs }
            set { rare.fields.needs = newValue }
        }

        private static let noBatch = DeliveryBatch(bytes: [], deliveries: [])

        package init(batch: DeliveryBatch, index: Int, epoch: Int, receivedAt: MonotonicTime? = nil) {
            self.batch = batch
            self.index = index
            self.epoch = epoch
            self.receivedAt = receivedAt
        }

        /// Creates the entry of a turn.
        ///
        /// - Parameter receivedAt: When the line's first message was received, if that message is in memory.
        init(_ turn: Turn, receivedAt: MonotonicTime?) {
            self.init(batch: Self.noBatch, index: 0, epoch: 0, receivedAt: receivedAt)
            rank = .turn
            self.turn = turn
        }

        /// Creates the entry of a message that has waited elsewhere in this worker.
        init(_ run: TaskRun) {
            let delivery = run.delivery
            self.init(
                batch: delivery.batch,
                index: delivery.index,
                epoch: delivery.epoch,
                receivedAt: delivery.receivedAt
            )
            number = delivery.number
            holdingQueue = delivery.holdingQueue
            passed = run.state.withLock(\.passed)
            isAnnounced = delivery.isAnnounced || passed.isAnnounced
        }
    }

    /// A snapshot of one queue's messages and slots.
    struct LaneLoad {
        /// How many messages wait for a slot.
        var waiting: Int
        /// When the first of those messages was received.
        var oldest: MonotonicTime?
        var running: Int
        var freeSlots: Int
        var starts: Int
        /// A counter that changes whenever a slot that the queue could use is taken.
        var progress: Int
    }

    /// After this many starts of higher priorities, a waiting priority goes first.
    static let patience = 32
    /// How many lines compete at most. It bounds the cost of a start.
    static let maxRivals = 1024

    /// How many messages of a queue `announceWaiting` examines for each one that it may announce.
    private static let scansPerAnnouncement = 50

    var queues: [QueueDispatch]
    /// The indices of the queues, from the highest priority to the lowest.
    private(set) var order: [Int] = []
    /// The scale of message priorities. Nil unless the queues are served in kombu's order.
    private let kombuOrder: PriorityScale?
    private(set) var totalSlots: Int
    var waitingCount = 0
    private(set) var runningCount = 0
    private var startCount = 0

    /// - Parameters:
    ///   - queues: The priority (larger goes first) and the number of slots of each queue.
    ///   - totalSlots: How many tasks may run at once in all queues together. Nil for no limit beyond their own.
    ///   - kombuOrder: The broker's settings, if the queues are served in kombu's order.
    init(lanes queues: [(priority: Int, slots: Int)], totalSlots: Int? = nil, kombuOrder: RedisBrokerSettings? = nil) {
        self.kombuOrder = kombuOrder.map(PriorityScale.init)
        self.totalSlots = totalSlots ?? .max
        self.queues = queues.map { QueueDispatch(priority: $0.priority, slots: $0.slots) }
        sortQueues()
    }

    /// Adds a queue, which gets the next index.
    mutating func addLane(priority: Int, slots: Int) {
        queues.append(QueueDispatch(priority: priority, slots: slots))
        sortQueues()
    }

    private mutating func sortQueues() {
        order = queues.indices.sorted { (queues[$0].priority, -$0) > (queues[$1].priority, -$1) }
    }

    mutating func add(_ entry: consuming Entry, lane queueIndex: Int) {
        waitingCount += 1
        queues[queueIndex].add(entry)
    }

    /// Puts messages back at the front of their queue. They keep their numbers.
    mutating func prepend(_ entries: [Entry], lane queueIndex: Int) {
        queues[queueIndex].waiting.prepend(contentsOf: entries)
        queues[queueIndex].count += entries.count
        queues[queueIndex].announced = 0
        waitingCount += entries.count
    }

    /// Removes the turn of a line whose messages have left memory. Returns false if the turn has a slot already.
    mutating func removeTurn(of key: LineKey) -> Bool {
        guard queues[key.lane].removeTurn(of: key) else { return false }
        waitingCount -= 1
        return true
    }

    /// Returns the next entry number of a queue, for a message that waits elsewhere.
    mutating func nextNumber(lane queueIndex: Int) -> Int {
        queues[queueIndex].added += 1
        return queues[queueIndex].added
    }

    /// Whether a line may keep a free slot, because only queued entries are waiting, and its turn may pass them.
    func mayKeepSlot(for turn: Turn) -> Bool {
        let own = queues[turn.key.lane]
        if let first = own.firstQueued, turn.lead(over: first) < 0 { return false }
        if own.queuedTurns.contains(where: { $0.turn?.key == turn.key }) { return false }
        return queues.allSatisfy { other in
            let passable = other.priority > own.priority ? 0 : other.waiting.count + other.queuedTurns.count
            return other.count == passable
        }
    }

    func freeSlots(_ queueIndex: Int) -> Int {
        max(0, min(queues[queueIndex].slots - queues[queueIndex].running, totalSlots - runningCount))
    }

    func load(lane index: Int) -> LaneLoad {
        // This runs in every iteration of the consumer loop, so it avoids copying the `QueueDispatch`.
        let isFull = queues[index].running >= queues[index].slots
        return LaneLoad(
            waiting: waiting(lane: index),
            oldest: queues[index].count == 0 ? nil : queues[index].oldestArrival,
            running: queues[index].running,
            freeSlots: freeSlots(index),
            starts: queues[index].starts,
            progress: isFull ? queues[index].starts : startCount
        )
    }

    /// Whether `next` would return something.
    var hasNext: Bool {
        waitingCount > 0 && runningCount < totalSlots && queues.contains { $0.canStart }
    }

    /// Removes the delivery that starts now, and takes a slot of its queue.
    mutating func next(now: () -> MonotonicTime = { .now }) -> (entry: Entry, lane: Int)? {
        guard waitingCount > 0, runningCount < totalSlots else { return nil }
        if queues.count > 1, let kombuOrder { rankQueues(by: kombuOrder) }
        guard let queueIndex = choose() else { return nil }

        for other in queues.indices {
            let step = queues[other].count > 0 ? 1 : 0
            queues[other].passedOver += step
            queues[other].outranked = queues[other].rank == queues[queueIndex].rank ? 0 : queues[other].outranked + step
        }

        queues[queueIndex].passedOver = 0
        queues[queueIndex].running += 1
        queues[queueIndex].starts += 1
        waitingCount -= 1
        runningCount += 1
        startCount += 1
        return (queues[queueIndex].removeNext(now: now, slots: min(queues[queueIndex].slots, totalSlots)), queueIndex)
    }

    /// Charges a task's time in its slot to the shares that it has competed for.
    mutating func charge(_ contest: Entry.Contest, lane queueIndex: Int, now: MonotonicTime) {
        if let isDue = contest.isDue {
            queues[queueIndex].share.charge(now.nanoseconds(since: contest.start), isDue: isDue)
        }
        guard let share = contest.share else { return }
        let waiting = queues[queueIndex].count
        queues[queueIndex].shares.end(share, unused: contest.unused, waiting: waiting, at: now)
    }

    /// The index of the share that would get a slot first.
    func first(of shares: [Share], lane queueIndex: Int, now: MonotonicTime) -> Int? {
        queues[queueIndex].shares.first(of: shares, at: now)
    }

    /// Frees a slot.
    mutating func finished(lane queueIndex: Int) {
        queues[queueIndex].running -= 1
        runningCount -= 1
    }

    /// Takes a slot for a run that had lent its own, even if none is free.
    mutating func resumed(lane queueIndex: Int) {
        queues[queueIndex].running += 1
        runningCount += 1
    }

    /// Keeps a partition's messages from passing one that waits in a line. That line's turn still starts.
    mutating func setHeldBack(_ isHeldBack: Bool, lane queueIndex: Int) {
        queues[queueIndex].access = isHeldBack ? .none : .all
    }

    mutating func setSlots(_ slots: Int, lane queueIndex: Int) { queues[queueIndex].slots = max(1, slots) }
    mutating func setTotalSlots(_ slots: Int) { totalSlots = max(1, slots) }

    var queueIndices: Range<Int> { queues.indices }
    var turnCount: Int { queues.reduce(0) { $0 + $1.turnCount } }

    func waiting(lane queueIndex: Int) -> Int { queues[queueIndex].count - queues[queueIndex].turnCount }
    func turns(lane queueIndex: Int) -> Int { queues[queueIndex].turnCount }
    func fairTurns(lane queueIndex: Int) -> Int { queues[queueIndex].fairTurns.count }
    func slots(lane queueIndex: Int) -> Int { queues[queueIndex].slots }
    func running(lane queueIndex: Int) -> Int { queues[queueIndex].running }

    /// The messages that have not started, queue by queue. Due messages come first, and then the others in their order.
    func waitingEntries(limit: Int) -> [(entry: Entry, lane: Int)] {
        var entries: [(entry: Entry, lane: Int)] = []
        for queueIndex in queues.indices where entries.count < limit {
            entries += queues[queueIndex].due.lazy.filter { $0.rank != .turn }.prefix(limit - entries.count).map {
                ($0, queueIndex)
            }
            entries += queues[queueIndex].waiting.prefix(limit - entries.count).map { ($0, queueIndex) }
        }
        return entries
    }

    /// Calls `announce` for at most `limit` messages that have waited since the last call and were not announced. It
    /// examines a limited number of messages in each queue, because a million may be waiting.
    mutating func announceWaiting(limit: Int, _ announce: (inout Entry, _ lane: Int) -> Void) {
        var count = 0
        for queueIndex in queues.indices {
            // In a queue that requires screening, `Screening` announces some messages itself.
            let end =
                queues[queueIndex].access == .screened ? queues[queueIndex].screened : queues[queueIndex].waiting.count
            for index in (min(queues[queueIndex].announced, end)..<end).prefix(Self.scansPerAnnouncement * limit) {
                if !queues[queueIndex].waiting[index].isAnnounced {
                    guard queues[queueIndex].waiting[index].wasSeen else {
                        queues[queueIndex].waiting[index].wasSeen = true
                        continue
                    }
                    guard count < limit else { return }
                    count += 1
                    queues[queueIndex].waiting[index].isAnnounced = true
                    announce(&queues[queueIndex].waiting[index], queueIndex)
                }
                if index == queues[queueIndex].announced { queues[queueIndex].announced += 1 }
            }
        }
    }

    /// Removes the messages that have not started, of one queue or of all. Turns stay.
    mutating func removeWaiting(lane only: Int?) -> [(entry: Entry, lane: Int)] {
        var removed: [(entry: Entry, lane: Int)] = []
        for queueIndex in queues.indices where only == nil || only == queueIndex {
            removed += (queues[queueIndex].due.filter { $0.rank != .turn } + queues[queueIndex].waiting).map {
                ($0, queueIndex)
            }
            queues[queueIndex].due.removeAll { $0.rank != .turn }
            queues[queueIndex].waiting = []
            queues[queueIndex].count = queues[queueIndex].turnCount
            queues[queueIndex].announced = 0
            queues[queueIndex].screened = 0
        }
        waitingCount -= removed.count
        return removed
    }

    /// Updates the rank of each queue's next task, and whether the queue must wait for an earlier fetch.
    private mutating func rankQueues(by scale: PriorityScale) {
        let oldest = queues.lazy.filter(\.canStart).map(\.firstArrival).min()
        for queueIndex in queues.indices where queues[queueIndex].canStart {
            queues[queueIndex].taskRank = queues[queueIndex].nextTaskRank(on: scale)
            queues[queueIndex].isBehind = queues[queueIndex].firstArrival != oldest && !queues[queueIndex].mayPass
        }
    }

    /// Whether a queue goes before one that is earlier in `order`. Queues of the same rank take turns, and share one
    /// starvation limit.
    private func passes(_ queueIndex: Int, _ earlier: Int) -> Bool {
        if queues[queueIndex].rank == queues[earlier].rank {
            return queues[queueIndex].passedOver > queues[earlier].passedOver
        }
        return queues[queueIndex].rank < queues[earlier].rank
            ? isOverdue(queueIndex, beside: earlier) : !isOverdue(earlier, beside: queueIndex)
    }

    private func isOverdue(_ lower: Int, beside higher: Int) -> Bool {
        queues[lower].outranked >= Self.patience && queues[higher].outranked < Self.patience
    }

    /// The queue whose entry starts next.
    private func choose() -> Int? {
        var best: Int?
        for queueIndex in order where queues[queueIndex].canStart && !queues[queueIndex].isBehind {
            if best.map({ passes(queueIndex, $0) }) ?? true { best = queueIndex }
        }
        return best
    }
}
