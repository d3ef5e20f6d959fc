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
    /// A delivery in its batch, or the call of a line.
    package struct Entry: Sendable {
        enum Rank: Sendable {
            case queued
            /// Its delay has ended, so it is older than those that are queued.
            case due
            /// It starts again before the others of its partition.
            case first
            case call
        }

        /// The start of a task that has won its slot against others, and is charged for its time there.
        struct Contest: Sendable {
            var start: MonotonicTime
            /// Nil unless a due task and another were both waiting.
            var isDue: Bool?
            var share: Share?
            /// How long its call took to get the message.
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
        var passed = GateRecord()
        /// What it was given when it was taken out; see `RunnerPool.issueTickets`.
        var ticket: Int?
        /// Grows within its lane.
        fileprivate var number = 0
        var contest: Contest?
        var turn: Turn?
        /// In a lane with fairness, once it has been screened.
        var share: Share?
        /// Kept if it was decoded while it waited.
        var message: TaskMessage?

        private static let noBatch = DeliveryBatch(bytes: [], deliveries: [])

        package init(batch: DeliveryBatch, index: Int, epoch: Int, receivedAt: MonotonicTime? = nil) {
            self.batch = batch
            self.index = index
            self.epoch = epoch
            self.receivedAt = receivedAt
        }

        init(call turn: Turn) {
            self.init(batch: Self.noBatch, index: 0, epoch: 0)
            (rank, self.turn, share) = (.call, turn, turn.share)
        }

        /// For a message that has waited elsewhere in this worker.
        init(_ run: TaskRun) {
            let delivery = run.delivery
            self.init(batch: delivery.batch, index: delivery.index, epoch: delivery.epoch, receivedAt: delivery.receivedAt)
            passed = run.state.withLock(\.passed)
            isAnnounced = delivery.isAnnounced || passed.isAnnounced
        }
    }

    typealias Candidate = (number: Int, entry: Entry)
    /// What `Screening` has found out about a message that goes on waiting.
    typealias Finding = (message: TaskMessage?, share: Share?)

    struct LaneLoad {
        /// Messages, and when the first of them was received.
        var waiting: Int
        var oldest: MonotonicTime?
        /// Those that `Screening` has left here.
        var screened: Int
        var fairCalls: Int
        var running: Int
        var freeSlots: Int
        var starts: Int
        /// Changes whenever a slot that the lane could use is taken.
        var progress: Int
    }

    private struct Lane {
        var priority: Int
        var slots: Int
        /// In kombu's order: the rank of its next task, and whether another lane has an earlier fetch.
        var taskRank = 0
        var isBehind = false
        var waiting: Deque<Entry> = []
        var due: Deque<Entry> = []
        var calls: Deque<Entry> = []
        /// Those of lines with fairness.
        var fairCalls: Deque<Entry> = []
        /// Of all four.
        var count = 0
        /// How many at the front of `waiting` monitors have been told of, and `Screening` has seen.
        var announced = 0
        var screened = 0
        /// How many of those it is still looking at.
        var inScreening = 0
        var isScreened = true
        var running = 0
        /// Starts that it has waited for, since its own last one, and since the last one of its priority.
        var passedOver = 0
        var outranked = 0
        var added = 0
        var starts = 0
        var share = DueShare()
        var isCallNext = true
        var outrankedCalls = 0
        /// Whether it has fairness and a backlog.
        var isContested = false
        var shares = FairShares()

        var callCount: Int { calls.count + fairCalls.count }
        var rank: Int { priority + 256 * taskRank }
        var canStart: Bool { count > 0 && running < slots }

        /// When the oldest of its messages was fetched, or its line was called.
        var firstArrival: MonotonicTime {
            let message = min(waiting.first?.receivedAt ?? .distantFuture, due.first?.receivedAt ?? .distantFuture)
            return min(message, (calls.first ?? fairCalls.first)?.turn?.time ?? .distantFuture)
        }

        /// Whether its next task need not wait for earlier fetches.
        var mayPass: Bool { !due.isEmpty || callCount > 0 || waiting.first?.isForFreeSlot == true }

        /// Celery starts a due task whatever its priority.
        func nextTaskRank(on scale: PriorityScale) -> Int {
            guard due.isEmpty else { return 0 }
            let ofMessage = waiting.first.flatMap { scale.rank($0.batch, $0.index) }
            let ofCall = (calls.first ?? fairCalls.first).map { $0.share?.rank ?? 0 }
            return max(ofMessage ?? .min, ofCall ?? .min)
        }

        /// Due messages go first. Calls alternate with queued messages of their priority, so that neither starves the other.
        mutating func removeNext(now: () -> MonotonicTime, slots: Int) -> Entry {
            count -= 1
            guard !due.isEmpty else {
                share.reset()
                return removeOther(now)
            }
            guard due.count <= count else { return due.removeFirst() }
            let isDue = !share.letsOtherPass(slots: slots)
            var entry = isDue ? due.removeFirst() : removeOther(now)
            entry.contest = Entry.Contest(start: now(), isDue: isDue, share: entry.contest?.share)
            return entry
        }

        @inline(__always)
        private mutating func removeOther(_ now: () -> MonotonicTime) -> Entry {
            if isContested || !fairCalls.isEmpty { return removeFairly(now: now()) }
            let isCall = !calls.isEmpty && (waiting.isEmpty || isCallFirst())
            isCallNext = !isCall
            if isCall { return calls.removeFirst() }
            (announced, screened) = (max(0, announced - 1), max(0, screened - 1))
            return waiting.removeFirst()
        }

        private mutating func removeFairly(now: MonotonicTime) -> Entry {
            let plainCall = calls.first?.turn
            // As in `isCallFirst`, that line's priority may be higher than this worker knows.
            let ignoresRanks = plainCall != nil && starts.isMultiple(of: PriorityDispatch.patience)
            var choice = FairChoice(ignoresRanks: ignoresRanks, at: now)
            let isCallFirst = isCallNext || plainCall?.goesFirst == true
            if let plainCall, isCallFirst { choice.consider(plainCall.share, at: .call, in: shares) }
            for index in waiting.indices.prefix(min(max(1, screened), FairChoice.mostCandidates)) {
                let entry = waiting[index]
                let rank = entry.share == nil ? (plainCall ?? fairCalls.first?.turn)?.rank(of: entry) : nil
                choice.consider(entry.share ?? Share(key: nil, rank: rank), at: .message(index), in: shares)
            }
            if let plainCall, !isCallFirst { choice.consider(plainCall.share, at: .call, in: shares) }
            for index in fairCalls.indices.prefix(FairChoice.mostCandidates) {
                if let share = fairCalls[index].share { choice.consider(share, at: .fairCall(index), in: shares) }
            }
            var entry: Entry
            switch choice.place {
            case .call: (entry, isCallNext) = (calls.removeFirst(), false)
            case .fairCall(let index): entry = fairCalls.remove(at: index)
            case .message(let index):
                (entry, isCallNext) = (waiting.remove(at: index), true)
                (announced, screened) = (announced - (index < announced ? 1 : 0), max(0, screened - 1))
            }
            if let share = choice.share { shares.begin(share, at: now) }
            entry.contest = Entry.Contest(start: now, share: choice.share)
            return entry
        }

        /// A line may hold a higher priority than this worker knows of, so it is not passed over for ever.
        private mutating func isCallFirst() -> Bool {
            guard let turn = calls.first?.turn, let next = waiting.first else { return true }
            let lead = turn.lead(over: next)
            guard lead < 0 else { return lead > 0 || turn.goesFirst || isCallNext }
            turn.state.withLock { $0.wasOutranked = true }
            outrankedCalls = (outrankedCalls + 1) % PriorityDispatch.patience
            if outrankedCalls > 0 { calls.append(calls.removeFirst()) }
            return outrankedCalls == 0
        }

        /// The place in `waiting` of the first entry with at least this number.
        func place(of number: Int) -> Int {
            var (low, high) = (0, waiting.count)
            while low < high {
                let middle = (low + high) / 2
                if waiting[middle].number < number { low = middle + 1 } else { high = middle }
            }
            return low
        }
    }

    static let patience = 32

    private var lanes: [Lane]
    /// Lane numbers from the highest priority to the lowest.
    private var order: [Int] = []
    /// Nil unless the lanes are served in kombu's order.
    private let kombuOrder: PriorityScale?
    private(set) var totalSlots: Int
    private(set) var waitingCount = 0
    private(set) var runningCount = 0
    private var startCount = 0

    /// - Parameters:
    ///   - lanes: Priority (larger is first) and number of slots of each lane.
    ///   - totalSlots: How many may run at once in all lanes together; nil for as many as the lanes have.
    ///   - kombuOrder: The broker's settings, if the lanes are served in kombu's order.
    init(lanes: [(priority: Int, slots: Int)], totalSlots: Int? = nil, kombuOrder: RedisBrokerSettings? = nil) {
        self.kombuOrder = kombuOrder.map(PriorityScale.init)
        self.totalSlots = totalSlots ?? .max
        self.lanes = lanes.map { Lane(priority: $0.priority, slots: max(1, $0.slots)) }
        sortLanes()
    }

    /// Adds a lane; its number is the next one.
    mutating func addLane(priority: Int, slots: Int) {
        lanes.append(Lane(priority: priority, slots: max(1, slots)))
        sortLanes()
    }

    private mutating func sortLanes() {
        order = lanes.indices.sorted { (lanes[$0].priority, -$0) > (lanes[$1].priority, -$1) }
    }

    mutating func add(_ entry: consuming Entry, lane: Int) {
        waitingCount += 1
        lanes[lane].count += 1
        lanes[lane].added += 1
        entry.number = lanes[lane].added
        switch entry.rank {
        case .queued: lanes[lane].waiting.append(entry)
        case .due: lanes[lane].due.append(entry)
        case .call where entry.turn?.key.line.keyed?.fair != nil: lanes[lane].fairCalls.append(entry)
        case .call: lanes[lane].calls.append(entry)
        case .first:
            lanes[lane].waiting.prepend(entry)
            lanes[lane].announced = 0
        }
    }

    /// Whether one more could start at once, besides all that wait, when a running task of the lane has ended.
    func hasSlotsForAll(lane: Int) -> Bool { waitingCount <= freeSlots(lane) }

    /// Whether only queued messages wait that the call may pass.
    func mayKeepSlot(for turn: Turn) -> Bool {
        let own = lanes[turn.key.lane]
        return own.waiting.first.map(turn.lead) ?? 0 >= 0
            && lanes.allSatisfy { $0.count == ($0.priority > own.priority ? 0 : $0.waiting.count) }
    }

    private func freeSlots(_ lane: Int) -> Int {
        max(0, min(lanes[lane].slots - lanes[lane].running, totalSlots - runningCount))
    }

    func load(lane index: Int) -> LaneLoad {
        let lane = lanes[index]
        return LaneLoad(
            waiting: lane.count - lane.callCount,
            oldest: lane.waiting.first?.receivedAt,
            screened: lane.screened - lane.inScreening,
            fairCalls: lane.fairCalls.count,
            running: lane.running,
            freeSlots: freeSlots(index),
            starts: lane.starts,
            progress: lane.running >= lane.slots ? lane.starts : startCount
        )
    }

    /// Whether `next` would return something.
    var hasNext: Bool {
        waitingCount > 0 && runningCount < totalSlots && lanes.contains { $0.count > 0 && $0.running < $0.slots }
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

    mutating func setContested(_ isContested: Bool, lane: Int) { lanes[lane].isContested = isContested }

    /// Whether its due messages compete by their keys, like the others.
    func isContested(lane: Int) -> Bool { lanes[lane].isContested }

    /// The place of the share that would get a slot first.
    func first(of shares: [Share], lane: Int, now: MonotonicTime) -> Int? {
        let standings = shares.map { lanes[lane].shares.standing(of: $0, at: now) }
        return standings.indices.min { standings[$0] < standings[$1] }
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

    /// Keeps the lane's next message from starting, or lets it start again. Other lanes can use the slot meanwhile.
    mutating func setBlocked(_ isBlocked: Bool, lane: Int) { lanes[lane].running += isBlocked ? 1 : -1 }

    mutating func setSlots(_ slots: Int, lane: Int) { lanes[lane].slots = max(1, slots) }
    mutating func setTotalSlots(_ slots: Int) { totalSlots = max(1, slots) }

    func waiting(lane: Int) -> Int { lanes[lane].count - lanes[lane].callCount }
    func calls(lane: Int) -> Int { lanes[lane].callCount }
    func running(lane: Int) -> Int { lanes[lane].running }

    /// What has not started, in the order in which it came, of one lane after the other.
    func waitingEntries(limit: Int) -> [(entry: Entry, lane: Int)] {
        var entries: [(entry: Entry, lane: Int)] = []
        for lane in lanes.indices where entries.count < limit {
            entries += lanes[lane].due.prefix(limit - entries.count).map { ($0, lane) }
            entries += lanes[lane].waiting.prefix(limit - entries.count).map { ($0, lane) }
        }
        return entries
    }

    /// Tells of those that have waited since the last call and were not announced, at most `limit` of them. Looks at no
    /// more than `50 * limit` in each lane, for a million may wait.
    mutating func announceWaiting(limit: Int, _ tell: (inout Entry, _ lane: Int) -> Void) {
        var count = 0
        for lane in lanes.indices {
            for index in lanes[lane].waiting.indices[lanes[lane].announced...].prefix(50 * limit) {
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
            removed += (lanes[lane].due + lanes[lane].waiting).map { ($0, lane) }
            (lanes[lane].due, lanes[lane].waiting, lanes[lane].count) = ([], [], lanes[lane].callCount)
            (lanes[lane].announced, lanes[lane].screened) = (0, 0)
        }
        waitingCount -= removed.count
        return removed
    }

    // MARK: Screening

    /// When the first message was received that has no free slot, and that `Screening` has not seen.
    private func firstUnscreened(_ lane: Int) -> MonotonicTime? {
        guard lanes[lane].isScreened, lanes[lane].screened < lanes[lane].waiting.count, freeSlots(lane) == 0 else { return nil }
        return lanes[lane].waiting[lanes[lane].screened].receivedAt ?? MonotonicTime(nanoseconds: 0)
    }

    var oldestUnscreened: MonotonicTime? { lanes.indices.lazy.compactMap(firstUnscreened).min() }

    /// Some unscreened messages of one lane, and the number of its first message. They keep waiting meanwhile.
    mutating func takeUnscreened(_ limit: Int, receivedBy time: MonotonicTime) -> (Int, first: Int, [Candidate])? {
        guard let lane = order.first(where: { firstUnscreened($0).map { $0 <= time } ?? false }) else { return nil }
        let entries = lanes[lane].waiting[lanes[lane].screened...].prefix(limit).prefix { $0.receivedAt ?? time <= time }
        let candidates = entries.map { ($0.number, $0) }
        lanes[lane].screened += candidates.count
        lanes[lane].inScreening = candidates.count
        return (lane, lanes[lane].waiting[0].number, candidates)
    }

    /// Removes the entries with these numbers, unless they have started. Returns those that it has removed.
    mutating func finishScreening(lane: Int, removing numbers: Set<Int>, found: [Int: Finding]) -> [Int: Entry] {
        lanes[lane].inScreening = 0
        guard let first = (Array(numbers) + found.keys).min() else { return [:] }
        let range = min(lanes[lane].place(of: first), lanes[lane].screened)..<lanes[lane].screened
        var (kept, removed) = ([Entry](), [Int: Entry]())
        for var entry in lanes[lane].waiting[range] {
            if let finding = found[entry.number] {
                (entry.message, entry.share) = (entry.message ?? finding.message, finding.share ?? entry.share)
            }
            if numbers.contains(entry.number) { removed[entry.number] = entry } else { kept.append(entry) }
        }
        lanes[lane].waiting.replaceSubrange(range, with: kept)
        lanes[lane].screened -= removed.count
        lanes[lane].count -= removed.count
        if !removed.isEmpty { lanes[lane].announced = min(lanes[lane].announced, range.lowerBound) }
        waitingCount -= removed.count
        return removed
    }

    mutating func screenAgain(lane: Int) { lanes[lane].screened = 0 }

    /// For a lane whose messages must leave it in their order.
    mutating func excludeFromScreening(lane: Int) { lanes[lane].isScreened = false }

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
        return lanes[lane].rank < lanes[earlier].rank ? isOverdue(lane, beside: earlier) : !isOverdue(earlier, beside: lane)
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
