import ChardIO
import DequeModule
import OrderedCollections

/// Decides which task starts next. It is pure: it has no lock, task or clock.
///
/// A message without needs waits only in `dispatch`, for a slot of the worker. Any other joins its `Line`. A line
/// either waits for a `Resource`, or has a `Turn` in `dispatch`. A turn that gets a slot asks for a permit, and then
/// starts the line's first message. A line that cannot move is parked in the broker, so that the worker can read past
/// it. A message whose time has not come waits in `delays` first.
///
/// No future time is booked, so new workers, new limits and purges simply take effect.
///
/// Arguments with the label `lane` are the index of a queue.
struct Scheduler {
    typealias Entry = PriorityDispatch.Entry

    /// What the scheduler knows about one queue.
    struct QueueState {
        var facts = QueueTraits()
        var counts = Line.Counts()
        /// The queue's lines get no turn before this time, unless the queue is opened.
        var closedUntil = MonotonicTime(nanoseconds: 0)
        /// Nil unless the queue has lines that may have to be parked, or messages that are being parked.
        var backlog: Backlog?
    }

    var dispatch: PriorityDispatch
    var lines: [LineKey: Line] = [:]
    var resources: [FlowLine: Resource] = [:]
    var queues: [Int: QueueState] = [:]
    var owners: [HoldingQueueID: HoldingQueueOwner] = [:]
    /// The overflow queues in use, by their lines.
    var overflows: OrderedDictionary<LineKey, Overflow> = [:]
    var deadlines = Deadlines()
    var delays = Delays()
    var screening = ScreeningState()
    /// The turns whose slots stay free for their lines.
    var keptSlots: [Turn] = []
    /// After a failure, nothing is parked before this time.
    var parksAgainAt = MonotonicTime(nanoseconds: 0)
    /// Whether the broker blocks publishers, so that nothing can be parked.
    var isBrokerBlocked = false
    /// How many messages in lines wait only for a slot.
    private(set) var readyCount = 0

    /// The current time. `handle` sets it, and a caller that changes the scheduler in another way must set it first.
    var now = MonotonicTime(nanoseconds: 0)
    /// The actions that `handle` will return.
    var actions: [Action] = []
    /// The resources whose waiters may be able to move.
    var toWake: Deque<FlowLine> = []

    private var counter = 0
    /// The time of the last `wake` action, until it has passed.
    private var timer = MonotonicTime.distantFuture

    init(_ dispatch: PriorityDispatch) { self.dispatch = dispatch }

    /// Whether the scheduler needs the event `delivered`. False for a worker without rules.
    var watchesDeliveries: Bool { screening.isRequired || !keptSlots.isEmpty }

    /// Applies an event, and returns the actions that the caller must carry out in order.
    mutating func handle(_ event: Event, now: MonotonicTime) -> [Action] {
        self.now = now
        apply(event)
        if !overflows.isEmpty { reviewOverflows() }
        while let resource = toWake.popFirst() { wakeWaiters(of: resource) }
        releaseKeptSlots()
        startScreeningIfDue()

        if let next = deadlines.next, next < timer {
            timer = next
            actions.append(.wake(at: next))
        }
        return exchange(&actions, with: [])
    }

    private mutating func apply(_ event: Event) {
        switch event {
        case .delivered: break
        case .screened(let batch, let findings, let facts):
            queues[batch.queueIndex, default: QueueState()].facts = facts
            finishScreening(batch, findings)
        case .arrived(let entry, let queueIndex, let facts):
            queues[queueIndex, default: QueueState()].facts = facts
            join([entry], lane: queueIndex)
        case .putBack(let entry, let key, let isFetched, let refusal, let facts):
            queues[key.lane, default: QueueState()].facts = facts
            putBack(entry, key, isFetched: isFetched, refusal)
        case .delayed(let messages, let queueIndex, let wallTime): delay(messages, lane: queueIndex, wallTime: wallTime)
        case .assigned(let key, let holdingQueue): assigned(holdingQueue, to: key)
        case .found(let key, let holdingQueue, let facts, let askedAt):
            queues[key.lane, default: QueueState()].facts = facts
            if wasReassigned(holdingQueue, from: key, since: askedAt ?? now) { return }
            markParked(key, in: holdingQueue)
        case .slotTaken(let turn): begin(turn)
        case .queueClosed(let turn): closeQueue(of: turn)
        case .granted(let request, let slot): grant(request, slot)
        case .refused(let request, let refusal): refuse(request, refusal)
        case .fetched(let fetch, let result): receive(result, of: fetch)
        case .finished(let key, let wasFetched, let time): finish(key, wasFetched: wasFetched, after: time)
        case .released(let slot, let queueIndex): release(slot, lane: queueIndex)
        case .freed(let slot, let queueIndex, let holdingQueue, let facts):
            queues[queueIndex, default: QueueState()].facts = facts
            freed(slot, lane: queueIndex, holdingQueue: holdingQueue)
        case .refunded(let resource): reopen(resource)
        case .parked(let key, let count, let holdingQueue): parked(key, count: count, in: holdingQueue)
        case .overflowed(let key, let positions, let holdingQueue): overflowed(key, at: positions, in: holdingQueue)
        case .reserved(let key, let isGranted): reserved(key, isGranted: isGranted)
        case .parkingFailed(let key, let entries): keepInMemory(entries, key)
        case .emptied(let fetch): markEmpty(fetch, isShared: true)
        case .rulesChanged(let queues): changeRules(of: queues)
        case .reconsider(let queueIndex): returnHeld(lane: queueIndex)
        case .queueOpened(let queueIndex): openQueue(queueIndex)
        case .deadline: passDeadlines()
        }
    }

    private mutating func passDeadlines() {
        if now >= timer { timer = .distantFuture }
        while let subject = deadlines.takeDue(at: now) {
            switch subject {
            case .line(let key):
                if lines[key] != nil { settle(take(key)) }
            case .resource(let resource): passDeadline(of: resource)
            case .queue(let queueIndex): reviewBacklog(of: queueIndex)
            case .delay(let queueIndex): endDelays(lane: queueIndex)
            }
        }
    }

    /// The next number of one counter, which orders waiters, requests and lines.
    mutating func sequence() -> Int {
        counter += 1
        return counter
    }

    func facts(of queueIndex: Int) -> QueueTraits { queues[queueIndex]?.facts ?? QueueTraits() }

    // MARK: Lines

    /// Takes a line out to change it. `settle` puts it back.
    mutating func take(_ key: LineKey) -> Line { lines.removeValue(forKey: key) ?? Line(key, number: sequence()) }

    /// Stores a changed line, and does what follows from its state: gives it a turn, lets it wait, or parks it.
    mutating func settle(_ line: consuming Line) {
        followOverflow(&line)
        if line.isEmpty { reset(&line) }
        if line.held.count > line.needs?.burst ?? .max { line.isLimited = true }
        advance(&line)
        recount(&line)
        parkIfDue(&line)

        // A turn loses its position when the message that it stood for has left memory.
        if line.state == .ready, line.hasPlaceOfMessage, line.held.isEmpty, dispatch.removeTurn(of: line.key) {
            line.state = .idle
            advance(&line)
            toWake += line.resources
        }

        recount(&line)
        if let time = deadline(of: line) { deadlines.set(.line(line.key), to: time) }
        if !line.isUnused(at: now) { lines[line.key] = line }
    }

    /// Adds messages to the lines that their needs name. Each entry must have needs.
    mutating func join(_ entries: [Entry], lane queueIndex: Int) {
        var remaining = entries[...]
        while let name = remaining.first?.needs?.line {
            var line = take(LineKey(lane: queueIndex, line: name))
            while remaining.first?.needs?.line == name { line.hold(remaining.removeFirst()) }
            settle(line)
        }
    }

    /// Lets the line wait for the first resource that is unavailable, or else for a slot of the worker.
    private mutating func advance(_ line: inout Line) {
        let queueIndex = line.key.lane
        guard line.state == .idle, line.wantsTurn(at: now), facts(of: queueIndex).hasTurns, isOpen(queueIndex) else {
            return
        }
        line.catchesUpFrom = line.catchesUpFrom ?? now
        if let resource = obstacle(of: line) { return addWaiter(&line, to: resource) }

        line.state = .ready
        let turn = Turn(line, scale: facts(of: queueIndex).scale, at: now)
        line.hasPlaceOfMessage = turn.place != .parked && turn.place != .fair
        dispatch.add(Entry(turn, first: line.first), lane: queueIndex)
    }

    /// Clears the history of a line that has become empty.
    private mutating func reset(_ line: inout Line) {
        removeWaiter(&line)
        line.isLimited = false
        line.joined = 0
        line.place = nil
        line.catchesUpFrom = nil
        line.rank = nil
    }

    /// Updates the totals that include a line's messages, and reports the changes.
    private mutating func recount(_ line: inout Line) {
        let queueIndex = line.key.lane
        let new = line.counts
        let old = exchange(&line.counted, with: new)
        guard new != old else { return }

        readyCount += new.forSlot - old.forSlot
        queues[queueIndex, default: QueueState()].counts.forSlot += new.forSlot - old.forSlot
        queues[queueIndex, default: QueueState()].counts.forLimit += new.forLimit - old.forLimit
        if facts(of: queueIndex).isOrdered, let counts = queues[queueIndex]?.counts {
            dispatch.setHeldBack(counts.forSlot + counts.forLimit > 0, lane: queueIndex)
        }
        guard new.forLimit != old.forLimit || new.inWindow != old.inWindow else { return }
        actions.append(
            .changeHeld(by: new.forLimit - old.forLimit, inWindow: new.inWindow - old.inWindow, lane: queueIndex)
        )
    }

    /// The next time at which a line must be settled again.
    private func deadline(of line: Line) -> MonotonicTime? {
        let closedUntil = line.isEmpty ? nil : queues[line.key.lane]?.closedUntil
        let times = [line.retryAt, line.emptyUntil, line.keepsSlotUntil, closedUntil, expiry(ofFetchedIn: line)]
        return times.compactMap(\.self).filter { $0 > now }.min()
    }

    /// The keys of the lines of one queue or of all, in a repeatable order.
    func keys(in queueIndex: Int? = nil) -> [LineKey] {
        let matching = lines.values.filter { queueIndex == nil || $0.key.lane == queueIndex }
        return matching.sorted { $0.number < $1.number }.map(\.key)
    }

    // MARK: Closed queues

    /// A closed queue is tried again after this time, in case no event reports that it is open.
    private static let closedTime = Duration.seconds(1)

    func isOpen(_ queueIndex: Int) -> Bool { now >= queues[queueIndex]?.closedUntil ?? now }

    /// Stops giving turns to a queue that is paused or no longer consumed, and requeues the messages of the turn's
    /// line.
    private mutating func closeQueue(of turn: Turn) {
        let queueIndex = turn.key.lane
        queues[queueIndex, default: QueueState()].closedUntil = now.advanced(by: Self.closedTime)
        var line = take(turn.key)
        line.state = .idle
        line.catchesUpFrom = nil
        // A partition's messages return together, when it is handed over.
        if !facts(of: queueIndex).isOrdered {
            let entries = removeMessages(of: &line)
            if !entries.isEmpty { actions.append(.requeue(entries, lane: queueIndex)) }
        }
        toWake += line.resources
        settle(line)
    }

    private mutating func openQueue(_ queueIndex: Int) {
        guard !isOpen(queueIndex) else { return }
        queues[queueIndex]?.closedUntil = now
        for key in keys(in: queueIndex) { settle(take(key)) }
    }
}
