import CeleryProtocol
import ChardIO
import DequeModule

/// The entries that wait for the slots of one queue: messages without needs, and the turns of lines.
///
/// ``PriorityDispatch`` chooses the queue, and this type then chooses the queue's next entry.
struct QueueDispatch {
    typealias Entry = PriorityDispatch.Entry

    /// Which messages in `waiting` may start.
    enum Access {
        case all
        /// Only the screened messages may start, because the others may have needs.
        case screened
        /// No message may start, because an earlier message of the partition waits in a line.
        case none
    }

    /// A task's own priority counts for more than any difference between the priorities of queues.
    private static let taskRankWeight = 256

    var priority: Int
    var slots: Int
    /// The rank of the queue's next task. It is set only when queues are served in kombu's order.
    var taskRank = 0
    /// Whether another queue has messages from an earlier fetch. It is set only in kombu's order.
    var isBehind = false
    var access = Access.all
    /// Whether the queue's messages are screened. False if they must start in their order.
    var isScreened = true

    /// The messages from the queue, in the order of their arrival.
    var waiting: Deque<Entry> = []
    /// The messages whose delay has ended, and the turns of their lines, in the order of their ETAs.
    var due: Deque<Entry> = []
    /// The other turns, with one list for each `Turn.Place`.
    var queuedTurns: Deque<Entry> = []
    var parkedTurns: Deque<Entry> = []
    var fairTurns: Deque<Entry> = []
    /// How many entries the five lists above have.
    var count = 0
    /// How many of those entries are turns.
    var turnCount = 0
    /// How many messages at the front of `waiting` have been announced to monitors.
    var announced = 0
    /// How many messages at the front of `waiting` have been screened.
    var screened = 0

    var running = 0
    /// How many tasks of a serial partition could be redelivered. Nothing starts meanwhile.
    var unconfirmed = 0
    /// How many tasks have started while this queue was waiting, since its own last start.
    var passedOver = 0
    /// How many tasks have started while this queue was waiting, since the last start of a queue of the same rank.
    var outranked = 0
    /// How many entries have been added. It is the source of their numbers.
    var added = 0
    var starts = 0
    var share = DueShare()
    var shares = FairShares()
    /// Whether a parked line goes next if it ties with a queued message.
    private var isParkedNext = true
    /// How often in a row the turn of a parked line has lost to a higher priority.
    private var outrankedTurns = 0

    init(priority: Int, slots: Int) {
        self.priority = priority
        self.slots = max(1, slots)
    }

    var rank: Int { priority + Self.taskRankWeight * taskRank }

    /// Whether the queue has a free slot, and an entry that may use it.
    var canStart: Bool { count > 0 && running < slots && unconfirmed == 0 && (hasMessage || count > waiting.count) }

    /// Whether the first message in `waiting` may start.
    private var hasMessage: Bool {
        switch access {
        case .all: !waiting.isEmpty
        case .screened: screened > 0
        case .none: false
        }
    }

    /// The oldest message that is not due or parked, or the turn of its line.
    var firstQueued: Entry? { isMessageFirst ? waiting.first : queuedTurns.first }

    private var isMessageFirst: Bool { hasMessage && waiting[0].number < queuedTurns.first?.number ?? .max }

    /// When the queue's oldest message was fetched, or a parked line got its turn.
    var firstArrival: MonotonicTime {
        let message = min(firstQueued?.receivedAt ?? .distantFuture, due.first?.receivedAt ?? .distantFuture)
        return min(message, (parkedTurns.first ?? fairTurns.first)?.turn?.time ?? .distantFuture)
    }

    /// When the oldest message was received that waits in memory and is not due.
    var oldestArrival: MonotonicTime? {
        [waiting.first?.receivedAt, queuedTurns.first?.receivedAt, fairTurns.first?.receivedAt].compactMap(\.self).min()
    }

    /// Whether the queue's next task need not wait for the earlier fetches of other queues.
    var mayPass: Bool {
        !due.isEmpty || !parkedTurns.isEmpty || !fairTurns.isEmpty || waiting.first?.isForFreeSlot == true
    }

    /// The rank of the queue's next task. A due task has rank 0, because Celery starts it whatever its priority.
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
        case .due:
            if access == .screened {
                waiting.append(entry)
            } else {
                insertDue(entry)
            }
        case .turn: addTurn(entry)
        case .first:
            waiting.prepend(entry)
            announced = 0
        }
    }

    /// Inserts an entry into `due`. One without an ETA goes to the end.
    mutating func insertDue(_ entry: consuming Entry) {
        guard let last = due.last?.eta else { return due.append(entry) }
        let eta = entry.eta ?? last
        entry.eta = eta
        let successor = eta < last ? due.firstIndex { $0.eta.map { $0 > eta } ?? false } : nil
        due.insert(entry, at: successor ?? due.count)
    }

    private mutating func addTurn(_ entry: consuming Entry) {
        turnCount += 1
        switch entry.turn?.place {
        case .queued(let number):
            entry.number = number
            let predecessor = queuedTurns.lastIndex { $0.number < number }
            queuedTurns.insert(entry, at: predecessor.map { $0 + 1 } ?? 0)
        case .due: insertDue(entry)
        case .fair:
            if let turn = entry.turn { shares.addTurn(of: turn.share, at: turn.time) }
            fairTurns.append(entry)
        case .parked, nil: parkedTurns.append(entry)
        }
    }

    /// Puts messages back at the front. They keep their numbers.
    mutating func prepend(_ entries: [Entry]) {
        waiting.prepend(contentsOf: entries)
        count += entries.count
        announced = 0
    }

    /// Removes and returns all messages, the due ones first. Turns stay.
    mutating func removeMessages() -> [Entry] {
        var messages: [Entry] = due.filter { $0.rank != .turn }
        messages += waiting
        due.removeAll { $0.rank != .turn }
        waiting = []
        count = turnCount
        announced = 0
        screened = 0
        return messages
    }

    /// Removes a line's turn if it has the position of a message, and returns whether it had.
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

    /// Removes the entry that starts next. Due messages go first, within their share of the run time.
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

    /// Whether the first parked line goes before the first queued entry. The line may have a higher priority than this
    /// worker knows of, so it is not passed over forever.
    private mutating func isParkedFirst() -> Bool {
        guard let turn = parkedTurns.first?.turn, let next = firstQueued else { return true }
        let lead = turn.lead(over: next)
        guard lead < 0 else { return lead > 0 || turn.goesFirst || isParkedNext }

        outrankedTurns = (outrankedTurns + 1) % PriorityDispatch.patience
        if outrankedTurns > 0 { parkedTurns.append(parkedTurns.removeFirst()) }
        return outrankedTurns == 0
    }

    /// Removes the turn of the fairness key that has had the least run time. All entries without fairness compete as
    /// one more key.
    private mutating func removeFairly(now: MonotonicTime) -> Entry {
        let others = shareOfOthers()
        let rivals = others.map { [$0] } ?? []
        let turns = fairTurns.prefix(PriorityDispatch.maxRivals).compactMap { $0.turn?.share }
        let index = (shares.first(of: rivals + turns, at: now) ?? 0) - rivals.count

        let haveOthersWon = index < 0
        let share = haveOthersWon ? rivals[0] : turns[index]
        var entry = haveOthersWon ? removeInOrder() : fairTurns.remove(at: index)
        shares.begin(share, at: now)
        entry.contest = Entry.Contest(start: now, share: share)
        return entry
    }

    /// The share of all entries without fairness, or nil if there are none.
    private func shareOfOthers() -> Share? {
        let entries = [firstQueued, parkedTurns.first].compactMap(\.self)
        guard !entries.isEmpty else { return nil }
        // A parked line regularly counts as having an unknown priority, which is the highest. See `isParkedFirst`.
        if !parkedTurns.isEmpty, starts.isMultiple(of: PriorityDispatch.patience) { return Share(key: nil) }
        return Share(key: nil, rank: entries.compactMap { fairTurns[0].turn?.rank(of: $0) }.max())
    }
}
