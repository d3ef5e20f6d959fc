import CeleryProtocol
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
/// In this type, a `lane` is the index of a queue.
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
            var eta: Timestamp?
        }

        /// Orders the due entries of one queue.
        var eta: Timestamp? {
            get { rare.isUntouched ? nil : rare.fields.eta }
            set { rare.fields.eta = newValue }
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
        /// - Parameter first: The line's first message, if it is in memory.
        init(_ turn: Turn, first: Entry?) {
            self.init(batch: Self.noBatch, index: 0, epoch: 0, receivedAt: first?.receivedAt)
            rank = .turn
            self.turn = turn
            eta = first?.eta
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

    mutating func add(_ entry: consuming Entry, lane: Int) {
        waitingCount += 1
        queues[lane].add(entry)
    }

    /// Puts messages back at the front of their queue. They keep their numbers.
    mutating func prepend(_ entries: [Entry], lane: Int) {
        queues[lane].prepend(entries)
        waitingCount += entries.count
    }

    /// Removes the turn of a line whose messages have left memory. Returns false if the turn has a slot already.
    mutating func removeTurn(of key: LineKey) -> Bool {
        guard queues[key.lane].removeTurn(of: key) else { return false }
        waitingCount -= 1
        return true
    }

    /// Returns the next entry number of a queue, for a message that waits elsewhere.
    mutating func nextNumber(lane: Int) -> Int {
        queues[lane].added += 1
        return queues[lane].added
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

    func freeSlots(_ lane: Int) -> Int {
        max(0, min(queues[lane].slots - queues[lane].running, totalSlots - runningCount))
    }

    func load(lane: Int) -> LaneLoad {
        // This runs in every iteration of the consumer loop, so it avoids copying the `QueueDispatch`.
        let isFull = queues[lane].running >= queues[lane].slots
        return LaneLoad(
            waiting: waiting(lane: lane),
            oldest: queues[lane].count == 0 ? nil : queues[lane].oldestArrival,
            running: queues[lane].running,
            freeSlots: freeSlots(lane),
            starts: queues[lane].starts,
            progress: isFull ? queues[lane].starts : startCount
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
        guard let lane = choose() else { return nil }

        for other in queues.indices {
            let step = queues[other].count > 0 ? 1 : 0
            queues[other].passedOver += step
            queues[other].outranked = queues[other].rank == queues[lane].rank ? 0 : queues[other].outranked + step
        }

        queues[lane].passedOver = 0
        queues[lane].running += 1
        queues[lane].starts += 1
        waitingCount -= 1
        runningCount += 1
        startCount += 1
        return (queues[lane].removeNext(now: now, slots: min(queues[lane].slots, totalSlots)), lane)
    }

    /// Charges a task's time in its slot to the shares that it has competed for.
    mutating func charge(_ contest: Entry.Contest, lane: Int, now: MonotonicTime) {
        if let isDue = contest.isDue {
            queues[lane].share.charge(now.nanoseconds(since: contest.start), isDue: isDue)
        }
        guard let share = contest.share else { return }
        let waiting = queues[lane].count
        queues[lane].shares.end(share, unused: contest.unused, waiting: waiting, at: now)
    }

    /// The index of the share that would get a slot first.
    func first(of shares: [Share], lane: Int, now: MonotonicTime) -> Int? {
        queues[lane].shares.first(of: shares, at: now)
    }

    /// Frees a slot.
    mutating func finished(lane: Int) {
        queues[lane].running -= 1
        runningCount -= 1
    }

    /// Takes a slot for a run that had lent its own, even if none is free.
    mutating func resumed(lane: Int) {
        queues[lane].running += 1
        runningCount += 1
    }

    /// Keeps a partition's messages from passing one that waits in a line. That line's turn still starts.
    mutating func setHeldBack(_ isHeldBack: Bool, lane: Int) {
        queues[lane].access = isHeldBack ? .none : .all
    }

    mutating func setSlots(_ slots: Int, lane: Int) { queues[lane].slots = max(1, slots) }
    mutating func setTotalSlots(_ slots: Int) { totalSlots = max(1, slots) }

    var queueIndices: Range<Int> { queues.indices }
    var turnCount: Int { queues.reduce(0) { $0 + $1.turnCount } }

    func waiting(lane: Int) -> Int { queues[lane].count - queues[lane].turnCount }
    func turns(lane: Int) -> Int { queues[lane].turnCount }
    func fairTurns(lane: Int) -> Int { queues[lane].fairTurns.count }
    func slots(lane: Int) -> Int { queues[lane].slots }
    func running(lane: Int) -> Int { queues[lane].running }

    /// The messages that have not started, queue by queue. Due messages come first, and then the others in their order.
    func waitingEntries(limit: Int) -> [(entry: Entry, lane: Int)] {
        var entries: [(entry: Entry, lane: Int)] = []
        for lane in queues.indices where entries.count < limit {
            let due = queues[lane].due.lazy.filter { $0.rank != .turn }
            entries += due.prefix(limit - entries.count).map { ($0, lane) }
            entries += queues[lane].waiting.prefix(limit - entries.count).map { ($0, lane) }
        }
        return entries
    }

    /// Calls `announce` for at most `limit` messages that have waited since the last call and were not announced. It
    /// examines a limited number of messages in each queue, because a million may be waiting.
    mutating func announceWaiting(limit: Int, _ announce: (inout Entry, _ lane: Int) -> Void) {
        var count = 0
        for lane in queues.indices {
            // In a queue that requires screening, `Screening` announces some messages itself.
            let end = queues[lane].access == .screened ? queues[lane].screened : queues[lane].waiting.count
            for index in (min(queues[lane].announced, end)..<end).prefix(Self.scansPerAnnouncement * limit) {
                if !queues[lane].waiting[index].isAnnounced {
                    guard queues[lane].waiting[index].wasSeen else {
                        queues[lane].waiting[index].wasSeen = true
                        continue
                    }
                    guard count < limit else { return }
                    count += 1
                    queues[lane].waiting[index].isAnnounced = true
                    announce(&queues[lane].waiting[index], lane)
                }
                if index == queues[lane].announced { queues[lane].announced += 1 }
            }
        }
    }

    /// Removes the messages that have not started, of one queue or of all. Turns stay.
    mutating func removeWaiting(lane only: Int?) -> [(entry: Entry, lane: Int)] {
        var removed: [(entry: Entry, lane: Int)] = []
        for lane in queues.indices where only == nil || only == lane {
            removed += queues[lane].removeMessages().map { ($0, lane) }
        }
        waitingCount -= removed.count
        return removed
    }

    /// Updates the rank of each queue's next task, and whether the queue must wait for an earlier fetch.
    private mutating func rankQueues(by scale: PriorityScale) {
        let oldest = queues.lazy.filter(\.canStart).map(\.firstArrival).min()
        for lane in queues.indices where queues[lane].canStart {
            queues[lane].taskRank = queues[lane].nextTaskRank(on: scale)
            queues[lane].isBehind = queues[lane].firstArrival != oldest && !queues[lane].mayPass
        }
    }

    /// Whether a queue goes before one that is earlier in `order`. Queues of the same rank take turns, and share one
    /// starvation limit.
    private func goesFirst(_ lane: Int, before earlier: Int) -> Bool {
        if queues[lane].rank == queues[earlier].rank {
            return queues[lane].passedOver > queues[earlier].passedOver
        }
        if queues[lane].rank < queues[earlier].rank { return isStarved(lane, comparedTo: earlier) }
        return !isStarved(earlier, comparedTo: lane)
    }

    /// Whether a queue has reached the starvation limit, while one of a higher rank has not.
    private func isStarved(_ lower: Int, comparedTo higher: Int) -> Bool {
        queues[lower].outranked >= Self.patience && queues[higher].outranked < Self.patience
    }

    /// The queue whose entry starts next.
    private func choose() -> Int? {
        var best: Int?
        for lane in order where queues[lane].canStart && !queues[lane].isBehind {
            if best.map({ goesFirst(lane, before: $0) }) ?? true { best = lane }
        }
        return best
    }
}
