import ChardIO
import DequeModule

/// What waits for the slots of one queue: messages without needs, and the turns of lines.
struct DispatchLane {
    typealias Entry = PriorityDispatch.Entry

    /// Which of `waiting` may start.
    enum Access {
        case all
        /// The others may have needs.
        case screened
        /// An earlier message of the partition waits in a line.
        case none
    }

    var priority: Int
    var slots: Int
    /// In kombu's order: the rank of its next task, and whether another lane has an earlier fetch.
    var taskRank = 0
    var isBehind = false
    var access = Access.all
    /// False if its messages must leave it in their order.
    var isScreened = true

    var waiting: Deque<Entry> = []
    /// Messages and turns.
    var due: Deque<Entry> = []
    /// By `Turn.Place`.
    var queuedTurns: Deque<Entry> = []
    var parkedTurns: Deque<Entry> = []
    var fairTurns: Deque<Entry> = []
    /// Of all five, and the turns among them.
    var count = 0
    var turnCount = 0
    /// How many at the front of `waiting` monitors have been told of, and have been screened.
    var announced = 0
    var screened = 0

    var running = 0
    /// Starts that it has waited for, since its own last one, and since the last one of its priority.
    var passedOver = 0
    var outranked = 0
    var added = 0
    var starts = 0
    var share = DueShare()
    var shares = FairShares()
    private var isParkedNext = true
    private var outrankedTurns = 0

    init(priority: Int, slots: Int) {
        self.priority = priority
        self.slots = max(1, slots)
    }

    var rank: Int { priority + 256 * taskRank }
    var canStart: Bool { count > 0 && running < slots && (hasMessage || count > waiting.count) }
    private var hasMessage: Bool { access == .all ? !waiting.isEmpty : access == .screened && screened > 0 }

    /// The oldest message that is not due or parked, or the turn of its line.
    var firstQueued: Entry? { isMessageFirst ? waiting.first : queuedTurns.first }

    private var isMessageFirst: Bool { hasMessage && waiting[0].number < queuedTurns.first?.number ?? .max }

    /// When the oldest of its messages was fetched, or a parked line got its turn.
    var firstArrival: MonotonicTime {
        let message = min(firstQueued?.receivedAt ?? .distantFuture, due.first?.receivedAt ?? .distantFuture)
        return min(message, (parkedTurns.first ?? fairTurns.first)?.turn?.time ?? .distantFuture)
    }

    /// When the oldest message was received that waits in memory and is not due.
    var oldestArrival: MonotonicTime? {
        [waiting.first?.receivedAt, queuedTurns.first?.receivedAt, fairTurns.first?.receivedAt].compactMap(\.self).min()
    }

    /// Whether its next task need not wait for earlier fetches.
    var mayPass: Bool {
        !due.isEmpty || !parkedTurns.isEmpty || !fairTurns.isEmpty || waiting.first?.isForFreeSlot == true
    }

    /// Celery starts a due task whatever its priority.
    func nextTaskRank(on scale: PriorityScale) -> Int {
        guard due.isEmpty else { return 0 }
        let ofMessage = hasMessage ? scale.rank(waiting[0].batch, waiting[0].index) : nil
        let ofQueued = isMessageFirst ? ofMessage : queuedTurns.first.map { $0.turn?.share.rank ?? 0 }
        let ofParked = (parkedTurns.first ?? fairTurns.first).map { $0.turn?.share.rank ?? 0 }
        return max(ofQueued ?? .min, ofParked ?? .min)
    }

    mutating func add(_ entry: consuming Entry) {
        count += 1
        added += 1
        entry.number = added
        switch entry.rank {
        case .queued: waiting.append(entry)
        case .due: if access == .screened { waiting.append(entry) } else { due.append(entry) }
        case .turn: addTurn(entry)
        case .first:
            waiting.prepend(entry)
            announced = 0
        }
    }

    private mutating func addTurn(_ entry: consuming Entry) {
        turnCount += 1
        switch entry.turn?.place {
        case .queued(let number):
            entry.number = number
            queuedTurns.insert(entry, at: queuedTurns.lastIndex { $0.number < number }.map { $0 + 1 } ?? 0)
        case .due: due.append(entry)
        case .fair:
            if let turn = entry.turn { shares.addTurn(of: turn.share, at: turn.time) }
            fairTurns.append(entry)
        case .parked, nil: parkedTurns.append(entry)
        }
    }

    /// Only a turn that has the place of a message.
    mutating func removeTurn(of key: LineKey) -> Bool {
        if let index = queuedTurns.firstIndex(where: { $0.turn?.key == key }) {
            queuedTurns.remove(at: index)
        } else if let index = due.firstIndex(where: { $0.turn?.key == key }) {
            due.remove(at: index)
        } else {
            return false
        }
        count -= 1
        turnCount -= 1
        return true
    }

    // MARK: The next start

    /// Due messages go first, within their share of the run time.
    mutating func removeNext(now: () -> MonotonicTime, slots: Int) -> Entry {
        count -= 1
        guard !due.isEmpty else {
            share.reset()
            return turnCount == 0 ? removeMessage() : removeOther(now)
        }
        guard hasMessage || count >= waiting.count + due.count else { return removeDue() }
        let isDue = !share.letsOtherPass(slots: slots)
        var entry = isDue ? removeDue() : removeOther(now)
        entry.contest = Entry.Contest(start: now(), isDue: isDue, share: entry.contest?.share)
        return entry
    }

    private mutating func removeDue() -> Entry {
        if due[0].rank == .turn { turnCount -= 1 }
        return due.removeFirst()
    }

    @inline(__always)
    private mutating func removeMessage() -> Entry {
        announced = max(0, announced - 1)
        screened = max(0, screened - 1)
        return waiting.removeFirst()
    }

    private mutating func removeOther(_ now: () -> MonotonicTime) -> Entry {
        let entry = fairTurns.isEmpty ? removeInOrder() : removeFairly(now: now())
        if entry.rank == .turn { turnCount -= 1 }
        return entry
    }

    /// Parked lines alternate with queued messages of their priority, so that neither starves the other.
    private mutating func removeInOrder() -> Entry {
        let isParked = !parkedTurns.isEmpty && isParkedFirst()
        isParkedNext = !isParked
        if isParked { return parkedTurns.removeFirst() }
        return isMessageFirst ? removeMessage() : queuedTurns.removeFirst()
    }

    /// A parked line may have a higher priority than this worker knows of, so it is not passed over for ever.
    private mutating func isParkedFirst() -> Bool {
        guard let turn = parkedTurns.first?.turn, let next = firstQueued else { return true }
        let lead = turn.lead(over: next)
        guard lead < 0 else { return lead > 0 || turn.goesFirst || isParkedNext }
        outrankedTurns = (outrankedTurns + 1) % PriorityDispatch.patience
        if outrankedTurns > 0 { parkedTurns.append(parkedTurns.removeFirst()) }
        return outrankedTurns == 0
    }

    /// Everything without fairness competes as one more key.
    private mutating func removeFairly(now: MonotonicTime) -> Entry {
        let others = shareOfOthers()
        let rivals = others.map { [$0] } ?? []
        let turns = fairTurns.prefix(PriorityDispatch.mostRivals).compactMap { $0.turn?.share }
        let index = (shares.first(of: rivals + turns, at: now) ?? 0) - rivals.count
        let share = index < 0 ? rivals[0] : turns[index]
        var entry = index < 0 ? removeInOrder() : fairTurns.remove(at: index)
        shares.begin(share, at: now)
        entry.contest = Entry.Contest(start: now, share: share)
        return entry
    }

    private func shareOfOthers() -> Share? {
        let entries = [firstQueued, parkedTurns.first].compactMap(\.self)
        guard !entries.isEmpty else { return nil }
        // As in `isParkedFirst`. An unknown priority counts as the highest.
        if !parkedTurns.isEmpty, starts.isMultiple(of: PriorityDispatch.patience) { return Share(key: nil) }
        return Share(key: nil, rank: entries.compactMap { fairTurns[0].turn?.rank(of: $0) }.max())
    }
}
