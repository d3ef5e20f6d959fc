import ChardIO
import Testing

@testable import ChardEngine

/// Plays rows of events on a scheduler, and compares its actions in words. Times are milliseconds.
struct SchedulerTable {
    enum Row {
        /// Messages by their numbers. Without needs they wait only for a slot.
        case arrive(ClosedRange<Int>, Needs?, lane: Int = 0)
        /// A runner takes the next message or turn.
        case slot
        /// For the oldest request that has had no answer.
        case grant
        case refuse(Scheduler.Refusal)
        /// For the oldest fetch that has had no answer. Nil if the holding queue is empty.
        case fetched(Int?)
        /// For the oldest fetch, a message of this line from an overflow queue. Its number is also its position.
        case fetchedOverflow(Int, FlowLine)
        /// The oldest running task ends, and gives back its concurrency slot.
        case end
        /// All that was on its way arrives in holding queue 0.
        case parked
        case time(Int)
        case event(Scheduler.Event)
    }

    private(set) var scheduler: Scheduler
    private let facts: Scheduler.QueueTraits
    private var now = MonotonicTime(nanoseconds: 0)
    private var timer: MonotonicTime?
    private var requests: [Scheduler.Request] = []
    private var fetches: [Scheduler.Fetch] = []
    private var parking: [(key: LineKey, count: Int)] = []
    private var running: [(lane: Int, slot: Holds.Slot?, contest: Scheduler.Entry.Contest?)] = []
    private var limits: [FlowLine: Int] = [:]
    private var lastSlot: Holds.Slot?
    private var lastContest: Scheduler.Entry.Contest?
    private var tokens = 0

    /// - Parameter slots: Of each lane.
    init(slots: [Int] = [4], _ change: (inout Scheduler.QueueTraits) -> Void = { _ in }) {
        scheduler = Scheduler(PriorityDispatch(lanes: slots.map { (5, $0) }))
        var facts = Scheduler.QueueTraits(window: 16)
        change(&facts)
        self.facts = facts
    }

    /// Each row has the actions that it must cause, separated by commas.
    mutating func check(_ rows: [(Row, String)], sourceLocation: SourceLocation = #_sourceLocation) {
        for (index, (row, expected)) in rows.enumerated() {
            let actual = play(row).joined(separator: ", ")
            #expect(actual == expected, "row \(index + 1)", sourceLocation: sourceLocation)
            guard actual == expected else { return }
        }
    }

    mutating func play(_ row: Row) -> [String] {
        switch row {
        case .arrive(let numbers, let needs, let lane): return numbers.flatMap { arrive($0, needs, lane: lane) }
        case .slot:
            guard let (entry, lane) = scheduler.dispatch.next(now: { [now] in now }) else { return ["nothing"] }
            lastContest = entry.contest
            guard let turn = entry.turn else { return [start(entry, lane: lane)] }
            return proceed(.slotTaken(turn), lane: lane)
        case .grant: return grant(requests.removeFirst())
        case .refuse(let refusal):
            let request = requests.removeFirst()
            return proceed(.refused(request, refusal), lane: request.key.lane)
        case .fetched(let number):
            let fetch = fetches.removeFirst()
            let result = number.map { Scheduler.FetchResult.message(entry($0)) } ?? .nothing
            return proceed(.fetched(fetch, result), lane: fetch.key.lane)
        case .fetchedOverflow(let number, let line):
            let fetch = fetches.removeFirst()
            let position = OverflowIndex.Position(priority: 0, time: Int64(number))
            let message = OverflowMessage(entry: entry(number), line: line, position: position)
            return proceed(.fetched(fetch, .overflow(message)), lane: fetch.key.lane)
        case .end:
            guard !running.isEmpty else { return ["no task runs"] }
            let (lane, slot, contest) = running.removeFirst()
            if let contest { scheduler.dispatch.charge(contest, lane: lane, now: now) }
            defer { scheduler.dispatch.finished(lane: lane) }
            return slot.map { send(.released($0, lane: lane)) } ?? []
        case .parked:
            return exchange(&parking, with: []).flatMap { send(.parked($0.key, count: $0.count, holdingQueue: 0)) }
        case .time(let milliseconds): return advance(to: MonotonicTime(nanoseconds: Int64(milliseconds) * 1_000_000))
        case .event(let event): return send(event)
        }
    }

    private func entry(_ number: Int) -> Scheduler.Entry {
        Scheduler.Entry(batch: DeliveryBatch(bytes: [], deliveries: []), index: number, epoch: 0, receivedAt: now)
    }

    private mutating func arrive(_ number: Int, _ needs: Needs?, lane: Int) -> [String] {
        var entry = entry(number)
        guard let needs else {
            scheduler.dispatch.add(entry, lane: lane)
            return []
        }
        if let slots = needs.line.slots { limits[slots] = needs.limit }
        entry.needs = needs
        entry.number = scheduler.dispatch.nextNumber(lane: lane)
        return send(.arrived(entry, lane: lane, facts))
    }

    private mutating func grant(_ request: Scheduler.Request) -> [String] {
        tokens += 1
        let new = request.key.line.slots.map { name in
            Holds.Slot(token: "t\(tokens)", line: name, taken: .init(time: now, limit: limits[name] ?? 1))
        }
        lastSlot = request.spare ?? new
        return proceed(.granted(request, lastSlot), lane: request.key.lane)
    }

    private mutating func advance(to end: MonotonicTime) -> [String] {
        var words: [String] = []
        while let time = timer, time <= end {
            now = time
            timer = nil
            words += send(.deadline)
        }
        now = end
        return words
    }

    /// For an event of a turn, which gives up its slot unless it has a next step.
    private mutating func proceed(_ event: Scheduler.Event, lane: Int) -> [String] {
        let actions = scheduler.handle(event, now: now)
        if !actions.contains(where: { if case .proceed = $0 { true } else { false } }) {
            scheduler.dispatch.finished(lane: lane)
        }
        return actions.compactMap { perform($0, lane: lane) }
    }

    private mutating func send(_ event: Scheduler.Event) -> [String] {
        scheduler.handle(event, now: now).compactMap { perform($0, lane: 0) }
    }

    private mutating func start(_ entry: Scheduler.Entry, lane: Int) -> String {
        running.append((lane, lastSlot.take(), lastContest.take()))
        return "start \(entry.index)"
    }

    private mutating func perform(_ action: Scheduler.Action, lane: Int) -> String? {
        switch action {
        case .proceed(.acquire(let request)):
            requests.append(request)
            return request.spare == nil ? "ask" : "ask with a spare"
        case .proceed(.fetch(let fetch)):
            fetches.append(fetch)
            return "fetch"
        case .proceed(.start(let entry, _)): return start(entry, lane: lane)
        case .park(let entries, let key):
            parking.append((key, entries.count))
            return "park " + entries.map { "\($0.index)" }.joined(separator: " ")
        case .requeue(let entries, _): return "requeue " + entries.map { "\($0.index)" }.joined(separator: " ")
        case .delaysEnded(let messages, _):
            return messages.map { "\($0.goesToTurnQueue ? "move" : "due") \($0.entry.index)" }.joined(separator: ", ")
        case .reserve: return "reserve"
        case .promote(let entries, let key):
            parking.append((key, entries.count))
            return "promote " + entries.map { "\($0.index)" }.joined(separator: " ")
        case .close: return "close"
        case .free: return "free"
        case .changePrefetch(let count, _): return count > 0 ? "widen" : "narrow"
        case .wake(let time):
            timer = time
            return nil
        case .screen, .turnAway, .fetchAhead, .countHoldingQueue, .changeHeld: return nil
        }
    }
}
