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
/// A `lane` parameter is the index of a queue.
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

    var lanes: [DispatchLane]
    /// The indices of the queues, from the highest priority to the lowest.
    private(set) var order: [Int] = []
    /// The scale of message priorities. Nil unless the queues are served in kombu's order.
    private let kombuOrder: PriorityScale?
    private(set) var totalSlots: Int
    var waitingCount = 0
    private(set) var runningCount = 0
    private var startCount = 0

    /// - Parameters:
    ///   - lanes: The priority (larger goes first) and the number of slots of each queue.
    ///   - totalSlots: How many tasks may run at once in all queues together. Nil for no limit beyond their own.
    ///   - kombuOrder: The broker's settings, if the queues are served in kombu's order.
    init(lanes: [(priority: Int, slots: Int)], totalSlots: Int? = nil, kombuOrder: RedisBrokerSettings? = nil) {
        self.kombuOrder = kombuOrder.map(PriorityScale.init)
        self.totalSlots = totalSlots ?? .max
        self.lanes = lanes.map { DispatchLane(priority: $0.priority, slots: $0.slots) }
        sortLanes()
    }

    /// Adds a queue, which gets the next index.
    mutating func addLane(priority: Int, slots: Int) {
        lanes.append(DispatchLane(priority: priority, slots: slots))
        sortLanes()
    }

    private mutating func sortLanes() {
        order = lanes.indices.sorted { (lanes[$0].priority, -$0) > (lanes[$1].priority, -$1) }
    }

    mutating func add(_ entry: consuming Entry, lane: Int) {
        waitingCount += 1
        lanes[lane].add(entry)
    }

    /// Puts messages back at the front of their queue. They keep their numbers.
    mutating func prepend(_ entries: [Entry], lane: Int) {
        lanes[lane].waiting.prepend(contentsOf: entries)
        lanes[lane].count += entries.count
        lanes[lane].announced = 0
        waitingCount += entries.count
    }

    /// Removes the turn of a line whose messages have left memory. Returns false if the turn has a slot already.
    mutating func removeTurn(of key: LineKey) -> Bool {
        guard lanes[key.lane].removeTurn(of: key) else { return false }
        waitingCount -= 1
        return true
    }

    /// Returns the next entry number of a queue, for a message that waits elsewhere.
    mutating func nextNumber(lane: Int) -> Int {
        lanes[lane].added += 1
        return lanes[lane].added
    }

    /// Whether a line may keep a free slot, because only queued entries are waiting, and its turn may pass them.
    func mayKeepSlot(for turn: Turn) -> Bool {
        let own = lanes[turn.key.lane]
        if let first = own.firstQueued, turn.lead(over: first) < 0 { return false }
        if own.queuedTurns.contains(where: { $0.turn?.key == turn.key }) { return false }
        return lanes.allSatisfy { other in
            let passable = other.priority > own.priority ? 0 : other.waiting.count + other.queuedTurns.count
            return other.count == passable
        }
    }

    func freeSlots(_ lane: Int) -> Int {
        max(0, min(lanes[lane].slots - lanes[lane].running, totalSlots - runningCount))
    }

    func load(lane index: Int) -> LaneLoad {
        // This runs in every iteration of the consumer loop, so it avoids copying the `DispatchLane`.
        let isFull = lanes[index].running >= lanes[index].slots
        return LaneLoad(
            waiting: waiting(lane: index),
            oldest: lanes[index].count == 0 ? nil : lanes[index].oldestArrival,
            running: lanes[index].running,
            freeSlots: freeSlots(index),
            starts: lanes[index].starts,
            progress: isFull ? lanes[index].starts : startCount
        )
    }

    /// Whether `next` would return something.
    var hasNext: Bool {
        waitingCount > 0 && runningCount < totalSlots && lanes.contains { $0.canStart }
    }

    /// Removes the delivery that starts now, and takes a slot of its queue.
    mutating func next(now: () -> MonotonicTime = { .now }) -> (entry: Entry, lane: Int)? {
        guard waitingCount > 0, runningCount < totalSlots else { return nil }
        if lanes.count > 1, let kombuOrder { rankLanes(by: kombuOrder) }
        guard let lane = choose() else { return nil }

        for other in lanes.indices {
            let step = lanes[other].count > 0 ? 1 : 0
            lanes[other].passedOver += step
            lanes[other].outranked = lanes[other].rank == lanes[lane].rank ? 0 : lanes[other].outranked + step
        }

        lanes[lane].passedOver = 0
        lanes[lane].running += 1
        lanes[lane].starts += 1
        waitingCount -= 1
        runningCount += 1
        startCount += 1
        return (lanes[lane].removeNext(now: now, slots: min(lanes[lane].slots, totalSlots)), lane)
    }

    /// Charges a task's time in its slot to the shares that it has competed for.
    mutating func charge(_ contest: Entry.Contest, lane: Int, now: MonotonicTime) {
        if let isDue = contest.isDue { lanes[lane].share.charge(now.nanoseconds(since: contest.start), isDue: isDue) }
        guard let share = contest.share else { return }
        let waiting = lanes[lane].count
        lanes[lane].shares.end(share, unused: contest.unused, waiting: waiting, at: now)
    }

    /// The index of the share that would get a slot first.
    func first(of shares: [Share], lane: Int, now: MonotonicTime) -> Int? {
        lanes[lane].shares.first(of: shares, at: now)
    }

    /// Frees a slot.
    mutating func finished(lane: Int) {
        lanes[lane].running -= 1
        runningCount -= 1
    }

    /// Takes a slot for a run that had lent its own, even if none is free.
    mutating func resumed(lane: Int) {
        lanes[lane].running += 1
        runningCount += 1
    }

    /// Keeps a partition's messages from passing one that waits in a line. That line's turn still starts.
    mutating func setHeldBack(_ isHeldBack: Bool, lane: Int) { lanes[lane].access = isHeldBack ? .none : .all }

    mutating func setSlots(_ slots: Int, lane: Int) { lanes[lane].slots = max(1, slots) }
    mutating func setTotalSlots(_ slots: Int) { totalSlots = max(1, slots) }

    var laneNumbers: Range<Int> { lanes.indices }
    var turnCount: Int { lanes.reduce(0) { $0 + $1.turnCount } }

    func waiting(lane: Int) -> Int { lanes[lane].count - lanes[lane].turnCount }
    func turns(lane: Int) -> Int { lanes[lane].turnCount }
    func fairTurns(lane: Int) -> Int { lanes[lane].fairTurns.count }
    func slots(lane: Int) -> Int { lanes[lane].slots }
    func running(lane: Int) -> Int { lanes[lane].running }

    /// The messages that have not started, queue by queue. Due messages come first, and then the others in their order.
    func waitingEntries(limit: Int) -> [(entry: Entry, lane: Int)] {
        var entries: [(entry: Entry, lane: Int)] = []
        for lane in lanes.indices where entries.count < limit {
            entries += lanes[lane].due.lazy.filter { $0.rank != .turn }.prefix(limit - entries.count).map { ($0, lane) }
            entries += lanes[lane].waiting.prefix(limit - entries.count).map { ($0, lane) }
        }
        return entries
    }

    /// Calls `announce` for at most `limit` messages that have waited since the last call and were not announced. It
    /// examines a limited number of messages in each queue, because a million may be waiting.
    mutating func announceWaiting(limit: Int, _ announce: (inout Entry, _ lane: Int) -> Void) {
        var count = 0
        for lane in lanes.indices {
            // In a queue that requires screening, `Screening` announces some messages itself.
            let end = lanes[lane].access == .screened ? lanes[lane].screened : lanes[lane].waiting.count
            for index in (min(lanes[lane].announced, end)..<end).prefix(Self.scansPerAnnouncement * limit) {
                if !lanes[lane].waiting[index].isAnnounced {
                    guard lanes[lane].waiting[index].wasSeen else {
                        lanes[lane].waiting[index].wasSeen = true
                        continue
                    }
                    guard count < limit else { return }
                    count += 1
                    lanes[lane].waiting[index].isAnnounced = true
                    announce(&lanes[lane].waiting[index], lane)
                }
                if index == lanes[lane].announced { lanes[lane].announced += 1 }
            }
        }
    }

    /// Removes the messages that have not started, of one queue or of all. Turns stay.
    mutating func removeWaiting(lane only: Int?) -> [(entry: Entry, lane: Int)] {
        var removed: [(entry: Entry, lane: Int)] = []
        for lane in lanes.indices where only == nil || only == lane {
            removed += (lanes[lane].due.filter { $0.rank != .turn } + lanes[lane].waiting).map { ($0, lane) }
            lanes[lane].due.removeAll { $0.rank != .turn }
            lanes[lane].waiting = []
            lanes[lane].count = lanes[lane].turnCount
            lanes[lane].announced = 0
            lanes[lane].screened = 0
        }
        waitingCount -= removed.count
        return removed
    }

    /// Updates the rank of each queue's next task, and whether the queue must wait for an earlier fetch.
    private mutating func rankLanes(by scale: PriorityScale) {
        let oldest = lanes.lazy.filter(\.canStart).map(\.firstArrival).min()
        for lane in lanes.indices where lanes[lane].canStart {
            lanes[lane].taskRank = lanes[lane].nextTaskRank(on: scale)
            lanes[lane].isBehind = lanes[lane].firstArrival != oldest && !lanes[lane].mayPass
        }
    }

    /// Whether a queue goes before one that is earlier in `order`. Queues of the same rank take turns, and share one
    /// starvation limit.
    private func passes(_ lane: Int, _ earlier: Int) -> Bool {
        if lanes[lane].rank == lanes[earlier].rank { return lanes[lane].passedOver > lanes[earlier].passedOver }
        return lanes[lane].rank < lanes[earlier].rank
            ? isOverdue(lane, beside: earlier) : !isOverdue(earlier, beside: lane)
    }

    private func isOverdue(_ lower: Int, beside higher: Int) -> Bool {
        lanes[lower].outranked >= Self.patience && lanes[higher].outranked < Self.patience
    }

    /// The queue whose entry starts next.
    private func choose() -> Int? {
        var best: Int?
        for lane in order where lanes[lane].canStart && !lanes[lane].isBehind {
            if best.map({ passes(lane, $0) }) ?? true { best = lane }
        }
        return best
    }
}
