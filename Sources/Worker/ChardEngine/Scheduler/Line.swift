import ChardIO
import DequeModule

struct LineKey: Sendable, Hashable {
    var lane: Int
    var line: FlowLine
}

/// The messages of one queue that have the same needs and fairness key. They start in order.
struct Line {
    typealias Entry = PriorityDispatch.Entry

    enum State: Equatable {
        case idle
        /// It has a turn that waits for a slot of the worker.
        case ready
        /// It is among the waiters of this resource.
        case waiting(for: FlowLine)
    }

    /// Its messages in memory, by what they wait for.
    struct Counts: Equatable {
        /// Another worker could start them now.
        var forSlot = 0
        /// Those of limited lines, some of which may be in `forSlot` too.
        var forLimit = 0
        /// The part of `forLimit` that is never parked.
        var inWindow = 0
    }

    let key: LineKey
    let resources: [FlowLine]
    /// The order in which this worker has met its lines.
    let number: Int
    var state = State.idle

    // MARK: Messages

    /// Those that came from the queue, in their order.
    var held: Deque<Entry> = []
    /// Those that came from the holding queue. They go first.
    var fetched: Deque<Entry> = []
    /// Of the last message that arrived. Nil if the line was only found in the broker.
    var needs: Needs?
    /// The priority of its first parked message, as far as this worker knows.
    var rank: Int?
    /// Of its fairness key, as of the last message that this worker has seen.
    var weight = 1.0
    /// Since it was last empty: whether a resource has held it up, and how many messages have joined it.
    var isLimited = false
    var joined = 0
    /// Set while its lane's reviews include it: its number among those lines, and its last review.
    var review: (number: Int, time: MonotonicTime)?
    var counted = Counts()

    // MARK: Parked messages

    /// Set while it may have parked messages.
    var holdingQueue: Int?
    /// The messages on their way there, and the number of batches that have arrived.
    var parkingCount = 0
    var arrivals = 0
    /// The holding queue of the last fetch, and how many fetched messages have a slot.
    var source = 0
    var fetchedRunning = 0
    var fetchesAhead = 0
    /// How many messages of other lines it has fetched in a row. Lines share holding queues if there are many.
    var strangers = 0
    /// Until then, the store still lists it although it is empty.
    var emptyUntil = MonotonicTime(nanoseconds: 0)
    var tookHeld = false

    // MARK: Turns

    /// Whether its last turn has taken the place of its first message. That place is lost when the message leaves.
    var hasPlaceOfMessage = false
    /// The requests for a permit that are under way, and how many may be. That grows with each permit.
    var asking = 0
    var mostAsking = Int.max / 2
    /// After an error, it makes no turn before this time.
    var retryAt = MonotonicTime(nanoseconds: 0)
    /// Its place among waiters, and since when it has had one. It keeps both until it gets a permit.
    var place: (number: Int, since: MonotonicTime)?
    /// Its rate limit makes up for the starts that it has missed since then.
    var catchesUpFrom: MonotonicTime?
    var lastStart: MonotonicTime?
    var lastEnd = MonotonicTime(nanoseconds: 0)
    var wasLastRunShort = false
    /// Until then, it keeps a slot of the worker between two tokens of its rate limit.
    var keepsSlotUntil = MonotonicTime(nanoseconds: 0)

    init(_ key: LineKey, number: Int) {
        self.key = key
        self.number = number
        resources = key.line.resources
    }

    var isFair: Bool { key.line.keyed?.fair != nil }
    var isParked: Bool { holdingQueue != nil || parkingCount > 0 }
    var isEmpty: Bool { held.isEmpty && fetched.isEmpty && !isParked }
    var first: Entry? { fetched.first ?? (isParkedNext ? nil : held.first) }

    /// A line that cannot park may have messages that others have parked. The two kinds alternate.
    var isParkedNext: Bool { holdingQueue != nil && (held.isEmpty || tookHeld) }

    /// Whether it has a message that no request is under way for.
    func wantsTurn(at now: MonotonicTime) -> Bool {
        now >= retryAt && asking < min(mostAsking, held.count + fetched.count + (holdingQueue == nil ? 0 : 1))
    }

    func isUnused(at now: MonotonicTime) -> Bool {
        isEmpty && state == .idle && asking + fetchedRunning + fetchesAhead == 0 && now >= emptyUntil
    }

    var share: Share {
        Share(
            key: key.line.keyed?.fair,
            weight: weight,
            rank: key.line.keyed?.rank ?? first?.needs?.rank ?? rank
        )
    }

    var placeOfTurn: Turn.Place {
        if isFair { return .fair }
        guard fetched.isEmpty, let first else { return .parked }
        if first.rank == .due { return .due }
        // Whether a backlog is parked yet must not change its turn.
        return isLimited && needs?.waitsInWindow != true ? .parked : .queued(number: first.number)
    }

    var counts: Counts {
        guard isLimited else { return Counts(forSlot: held.count) }
        if needs?.waitsInWindow == true { return Counts(forLimit: held.count, inWindow: held.count) }
        return Counts(forSlot: state == .ready ? held.count : 0, forLimit: held.count)
    }

    mutating func hold(_ entry: Entry) {
        let before = held.lastIndex { $0.number < entry.number }
        held.insert(entry, at: before.map { $0 + 1 } ?? 0)
        joined += 1
        needs = entry.needs ?? needs
        weight = needs?.weight ?? weight
        if let new = entry.needs?.rank { rank = isParked ? max(new, rank ?? new) : new }
    }
}
