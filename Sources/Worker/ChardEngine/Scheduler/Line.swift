import ChardIO
import DequeModule

/// Identifies a ``Line`` by the index of its queue and by what its messages need.
struct LineKey: Sendable, Hashable {
    /// The index of the line's queue.
    var lane: Int
    var line: FlowLine
}

/// The messages of one queue that have the same needs and fairness key. They start in order.
struct Line {
    typealias Entry = PriorityDispatch.Entry

    enum State: Equatable {
        case idle
        /// The line has a turn that waits for a slot of the worker.
        case ready
        /// The line is among the waiters of this resource.
        case waiting(for: FlowLine)
    }

    /// The numbers of a line's messages in memory, by what they wait for.
    struct Counts: Equatable {
        /// The messages that wait for a slot of this worker. Another worker could start them now.
        var forSlot = 0
        /// The messages of a line that a limit has held up. Some of them may be in `forSlot` too.
        var forLimit = 0
        /// The part of `forLimit` that is never parked.
        var inWindow = 0
    }

    let key: LineKey
    let resources: [FlowLine]
    /// Orders the lines by when this worker created them.
    let number: Int
    var state = State.idle

    // MARK: Messages

    /// The messages that came from the queue, in their order.
    var held: Deque<Entry> = []
    /// The messages that came from the holding queue. They go before `held`.
    var fetched: Deque<Entry> = []
    /// The messages that came from the overflow queue. They go after those in the holding queue, and before `held`.
    var readAhead: Deque<Entry> = []
    /// The needs of the last message that arrived. Nil if the line was only found in the broker.
    var needs: Needs?
    /// The priority of the first parked message, as far as this worker knows.
    var rank: Int?
    /// The weight of the fairness key, as of the last message that this worker has seen.
    var weight = 1.0
    /// Whether a resource has held up the line since it was last empty.
    var isLimited = false
    /// How many messages have joined the line since it was last empty.
    var joined = 0
    /// The line's number in its queue's list of lines to review, and the time of its last review. Nil if it is not
    /// listed.
    var review: (number: Int, time: MonotonicTime)?
    /// The value of `counts` that the scheduler's totals include.
    var counted = Counts()

    // MARK: Parked messages

    /// The number of the line's holding queue. Nil if the line has no parked messages.
    var holdingQueue: Int?
    /// How many messages are on their way to the holding queue.
    var parkingCount = 0
    /// How many batches of messages have arrived in the holding queue.
    var arrivals = 0
    /// The holding queue of the last fetch.
    var source = 0
    /// Whether `source` is the overflow queue.
    var isSourceOverflow = false
    /// How many fetched messages have a slot.
    var fetchedRunning = 0
    /// How many fetches for later turns are under way.
    var fetchesAhead = 0
    /// How many messages of other lines were fetched in a row. Workers of 0.4.0 let keys share holding queues,
    /// and a requeued message may return to one that another line has got meanwhile.
    var foreignFetches = 0
    /// Until this time, the store may still list the line although it is empty.
    var emptyUntil = MonotonicTime(nanoseconds: 0)
    /// Whether the last message that started was from `held`.
    var tookHeld = false

    // MARK: Overflow

    /// Whether the line has messages in or from its overflow queue, which new ones must not pass.
    var followsOverflow = false
    /// Whether `held` cannot be parked now, and must wait for the line's messages in the overflow queue.
    var waitsForOverflow = false
    /// At most this part of `parkingCount` is on its way from the overflow queue to the line's own holding queue.
    var promotedCount = 0
    /// For the line of an overflow queue, whether so many of its messages wait in memory that it is not read.
    var isReadAheadFull = false

    // MARK: Turns

    /// Whether the last turn has the position of the line's first message. It loses that position when the message
    /// leaves.
    var hasPlaceOfMessage = false
    /// How many requests for a permit are under way.
    var asking = 0
    /// How many requests may be under way. A denial sets it to one, and each permit raises it.
    var maxAsking = Int.max / 2
    /// When the line first asked for its next turn at a server.
    var askingSince: MonotonicTime?
    /// After an error, the line gets no turn before this time.
    var retryAt = MonotonicTime(nanoseconds: 0)
    /// The line's position among the waiters of resources, and since when it has waited. It keeps both until it gets a
    /// permit.
    var place: (number: Int, since: MonotonicTime)?
    /// The time from which the line's rate limit makes up for missed starts.
    var catchesUpFrom: MonotonicTime?
    /// When the last fetched message started.
    var lastStart: MonotonicTime?
    var lastEnd = MonotonicTime(nanoseconds: 0)
    var wasLastRunShort = false
    /// Until this time, the line keeps a slot of the worker between two tokens of its rate limit.
    var keepsSlotUntil = MonotonicTime(nanoseconds: 0)

    init(_ key: LineKey, number: Int) {
        self.key = key
        self.number = number
        resources = key.line.resources
    }

    var isFair: Bool { key.line.keyed?.fair != nil }
    var isParked: Bool { holdingQueue != nil || parkingCount > 0 || followsOverflow }
    /// Whether the line has no messages, except perhaps in its overflow queue.
    var isEmpty: Bool {
        held.isEmpty && fetched.isEmpty && readAhead.isEmpty && holdingQueue == nil && parkingCount == 0
    }
    /// Whether the line's messages wait for their rate limit in the prefetch window, and are never parked.
    @inline(__always)
    var waitsInWindow: Bool { needs?.waitsInWindow ?? false }

    /// The message that starts next. Nil if the line is empty, or that message is parked.
    var first: Entry? {
        if let entry = fetched.first { return entry }
        if isReadAheadNext { return readAhead.first }
        return isParkedNext ? nil : held.first
    }

    /// Whether the line has read messages ahead, and none of its own holding queue go before them.
    var isReadAheadNext: Bool { !readAhead.isEmpty && holdingQueue == nil && promotedCount == 0 }

    /// Whether the next message comes from the holding queue. A line that cannot park may have messages that other
    /// workers have parked. Those alternate with the held ones.
    var isParkedNext: Bool { holdingQueue != nil && (held.isEmpty || tookHeld) }

    /// Whether the line has a message for which no request is under way.
    func wantsTurn(at now: MonotonicTime) -> Bool {
        let mayFetch = holdingQueue != nil && !isReadAheadFull
        let inMemory = fetched.count + (isReadAheadNext ? readAhead.count : 0) + (waitsForOverflow ? 0 : held.count)
        let available = inMemory + (mayFetch ? 1 : 0)
        return now >= retryAt && asking < min(maxAsking, available)
    }

    /// Whether the scheduler can forget the line.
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

    /// How the line's next turn competes for a slot.
    var placeOfTurn: Turn.Place {
        if isFair { return .fair }
        guard fetched.isEmpty, readAhead.isEmpty, let first else { return .parked }
        if first.rank == .due { return .due }
        // Whether a backlog is parked yet must not change its turn.
        return isLimited && !waitsInWindow ? .parked : .queued(number: first.number)
    }

    var counts: Counts {
        guard isLimited else { return Counts(forSlot: held.count) }
        if waitsInWindow { return Counts(forLimit: held.count, inWindow: held.count) }
        return Counts(forSlot: state == .ready ? held.count : 0, forLimit: held.count)
    }

    /// Adds a message to `held`, in the order of arrival.
    mutating func hold(_ entry: Entry) {
        let predecessor = held.lastIndex { $0.number < entry.number }
        held.insert(entry, at: predecessor.map { $0 + 1 } ?? 0)
        joined += 1
        needs = entry.needs ?? needs
        weight = needs?.weight ?? weight
        if let new = entry.needs?.rank { rank = isParked ? max(new, rank ?? new) : new }
    }
}
