import ChardIO
import DequeModule
import Synchronization

/// Which delivery runs next: a pure decision over the queues that a worker consumes.
///
/// Each queue is a lane with slots of its own, so that ten training tasks never take the slot of an inference task.
/// Among the lanes that have both a delivery and a free slot the one with the highest priority is served; but a priority
/// that has waited for `patience` starts of others goes first, so that the lowest is slow and never starved. In kombu's
/// order, messages start in the order of their fetches, and in one fetch their own priorities count before their lanes'.
package struct PriorityDispatch {
    /// A delivery in its batch, or the turn of a line.
    package struct Entry: Sendable {
        enum Rank: Sendable {
            case queued
            /// Its delay has ended, so it is older than those that are queued.
            case due
            /// It starts again before the others of its partition.
            case first
            case turn
        }

        /// The start of a task that has won its slot against others, and is charged for its time there.
        struct Contest: Sendable {
            var start: MonotonicTime
            /// Nil unless a due task and another were both waiting.
            var isDue: Bool?
            var share: Share?
            /// How long its turn took to get the message.
            var unused = Duration.zero
        }

        package var batch: DeliveryBatch
        package var index: Int
        /// The connection that brought it; an acknowledgement is good on that one only.
        package var epoch: Int
        /// When this worker received it.
        var receivedAt: MonotonicTime?
        var rank = Rank.queued
        /// Whether monitors have been told that it is here.
        var isAnnounced = false
        /// Whether it waited already when somebody looked.
        var wasSeen = false
        /// Whether its lane takes only what it can start. Behind other lanes' messages, it would be given away again and again.
        var isForFreeSlot = false
        /// Grows within its lane.
        var number = 0
        /// The one that it was fetched from.
        var holdingQueue: Int32?
        private var rare = OutOfLine<Rare>()

        private struct Rare: RareFields {
            var passed = GateRecord()
            var contest: Contest?
            var turn: Turn?
            var needs: Needs?
            var message: TaskMessage?
        }

        /// Kept if it was decoded while it waited.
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

        /// Set while it belongs to a line.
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

        /// - Parameter receivedAt: Of the line's first message, if that is in memory.
        init(_ turn: Turn, receivedAt: MonotonicTime?) {
            self.init(batch: Self.noBatch, index: 0, epoch: 0, receivedAt: receivedAt)
            rank = .turn
            self.turn = turn
        }

        /// For a message that has waited elsewhere in this worker.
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

    struct LaneLoad {
        /// Messages, and when the first of them was received.
        var waiting: Int
        var oldest: MonotonicTime?
        var running: Int
        var freeSlots: Int
        var starts: Int
        /// Changes whenever a slot that the lane could use is taken.
        var progress: Int
    }

    static let patience = 32
    /// How many lines compete at most. It bounds the cost of a start.
    static let mostRivals = 1024

    var lanes: [DispatchLane]
    /// Lane numbers from the highest priority to the lowest.
    private(set) var order: [Int] = []
    /// Nil unless the lanes are served in kombu's order.
    private let kombuOrder: PriorityScale?
    private(set) var totalSlots: Int
    var waitingCount = 0
    private(set) var runningCount = 0
    private var startCount = 0

    /// - Parameters:
    ///   - lanes: Priority (larger is first) and number of slots of each lane.
    ///   - totalSlots: How many may run at once in all lanes together; nil for as many as the lanes have.
    ///   - kombuOrder: The broker's settings, if the lanes are served in kombu's order.
    init(lanes: [(priority: Int, slots: Int)], totalSlots: Int? = nil, kombuOrder: RedisBrokerSettings? = nil) {
        self.kombuOrder = kombuOrder.map(PriorityScale.init)
        self.totalSlots = totalSlots ?? .max
        self.lanes = lanes.map { DispatchLane(priority: $0.priority, slots: $0.slots) }
        sortLanes()
    }

    /// Adds a lane; its number is the next one.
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

    /// For messages that were first before, and keep their numbers.
    mutating func prepend(_ entries: [Entry], lane: Int) {
        lanes[lane].waiting.prepend(contentsOf: entries)
        lanes[lane].count += entries.count
        lanes[lane].announced = 0
        waitingCount += entries.count
    }

    /// Takes back the turn of a line whose messages have left the memory. False if it has its slot already.
    mutating func removeTurn(of key: LineKey) -> Bool {
        guard lanes[key.lane].removeTurn(of: key) else { return false }
        waitingCount -= 1
        return true
    }

    /// For a message that does not wait here.
    mutating func nextNumber(lane: Int) -> Int {
        lanes[lane].added += 1
        return lanes[lane].added
    }

    /// Whether only queued messages wait that the turn may pass.
    func mayKeepSlot(for turn: Turn) -> Bool {
        let own = lanes[turn.key.lane]
        return own.firstQueued.map(turn.lead) ?? 0 >= 0 && !own.queuedTurns.contains { $0.turn?.key == turn.key }
            && lanes.allSatisfy {
                $0.count == ($0.priority > own.priority ? 0 : $0.waiting.count + $0.queuedTurns.count)
            }
    }

    func freeSlots(_ lane: Int) -> Int {
        max(0, min(lanes[lane].slots - lanes[lane].running, totalSlots - runningCount))
    }

    func load(lane index: Int) -> LaneLoad {
        // It is asked in every turn, so it copies no lane.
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

    /// Takes the delivery that is to start now, and a slot of its lane.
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

    mutating func charge(_ contest: Entry.Contest, lane: Int, now: MonotonicTime) {
        if let isDue = contest.isDue { lanes[lane].share.charge(now.nanoseconds(since: contest.start), isDue: isDue) }
        guard let share = contest.share else { return }
        let waiting = lanes[lane].count
        lanes[lane].shares.end(share, unused: contest.unused, waiting: waiting, at: now)
    }

    /// The place of the share that would get a slot first.
    func first(of shares: [Share], lane: Int, now: MonotonicTime) -> Int? {
        lanes[lane].shares.first(of: shares, at: now)
    }

    /// Gives a slot back.
    mutating func finished(lane: Int) {
        lanes[lane].running -= 1
        runningCount -= 1
    }

    /// Takes a slot for what had given its own back, even if there is none.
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

    /// What has not started, in the order in which it came, of one lane after the other.
    func waitingEntries(limit: Int) -> [(entry: Entry, lane: Int)] {
        var entries: [(entry: Entry, lane: Int)] = []
        for lane in lanes.indices where entries.count < limit {
            entries += lanes[lane].due.lazy.filter { $0.rank != .turn }.prefix(limit - entries.count).map { ($0, lane) }
            entries += lanes[lane].waiting.prefix(limit - entries.count).map { ($0, lane) }
        }
        return entries
    }

    /// Tells of those that have waited since the last call and were not announced, at most `limit` of them. Looks at no
    /// more than `50 * limit` in each lane, for a million may wait.
    mutating func announceWaiting(limit: Int, _ tell: (inout Entry, _ lane: Int) -> Void) {
        var count = 0
        for lane in lanes.indices {
            // Where it is required, `Screening` announces some itself.
            let end = lanes[lane].access == .screened ? lanes[lane].screened : lanes[lane].waiting.count
            for index in (min(lanes[lane].announced, end)..<end).prefix(50 * limit) {
                if !lanes[lane].waiting[index].isAnnounced {
                    guard lanes[lane].waiting[index].wasSeen else {
                        lanes[lane].waiting[index].wasSeen = true
                        continue
                    }
                    guard count < limit else { return }
                    count += 1
                    lanes[lane].waiting[index].isAnnounced = true
                    tell(&lanes[lane].waiting[index], lane)
                }
                if index == lanes[lane].announced { lanes[lane].announced += 1 }
            }
        }
    }

    /// Takes out the messages that have not started, of one lane or of all.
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

    private mutating func rankLanes(by scale: PriorityScale) {
        let oldest = lanes.lazy.filter(\.canStart).map(\.firstArrival).min()
        for lane in lanes.indices where lanes[lane].canStart {
            lanes[lane].taskRank = lanes[lane].nextTaskRank(on: scale)
            lanes[lane].isBehind = lanes[lane].firstArrival != oldest && !lanes[lane].mayPass
        }
    }

    /// Lanes of the same priority take turns, and have one patience together.
    private func passes(_ lane: Int, _ earlier: Int) -> Bool {
        if lanes[lane].rank == lanes[earlier].rank { return lanes[lane].passedOver > lanes[earlier].passedOver }
        return lanes[lane].rank < lanes[earlier].rank
            ? isOverdue(lane, beside: earlier) : !isOverdue(earlier, beside: lane)
    }

    private func isOverdue(_ lower: Int, beside higher: Int) -> Bool {
        lanes[lower].outranked >= Self.patience && lanes[higher].outranked < Self.patience
    }

    private func choose() -> Int? {
        var best: Int?
        for lane in order where lanes[lane].canStart && !lanes[lane].isBehind {
            if best.map({ passes(lane, $0) }) ?? true { best = lane }
        }
        return best
    }
}
