import DequeModule

/// Keeps the messages that are to be parked in the order of their arrival.
///
/// Gates finish out of order: runners and `Screening` apply them at the same time, and some messages wait for Redis. So each
/// message gets a ticket when a runner or `Screening` takes it, and none is parked before an earlier, undecided one.
struct ParkingOrder<Message> {
    /// The tickets of the messages that may still be parked, oldest first.
    private var undecided: Deque<Int> = []
    private var waiting: Deque<(ticket: Int, message: Message)> = []
    private var issued = 0

    /// Whether `take` would return something.
    var hasNext: Bool {
        guard let first = waiting.first else { return false }
        return first.ticket < undecided.first ?? .max
    }

    /// Issues a ticket. Later messages wait until it is released.
    mutating func reserve() -> Int {
        issued += 1
        undecided.append(issued)
        return issued
    }

    mutating func release(_ ticket: Int) {
        if let index = undecided.firstIndex(of: ticket) { undecided.remove(at: index) }
    }

    /// - Parameter ticket: Nil adds the message at the end.
    mutating func add(_ message: Message, at ticket: Int?) {
        if ticket == nil { issued += 1 }
        let ticket = ticket ?? issued
        let before = waiting.lastIndex { $0.ticket < ticket }
        waiting.insert((ticket, message), at: before.map { $0 + 1 } ?? 0)
    }

    /// Up to `count` messages that no undecided one precedes.
    mutating func take(_ count: Int) -> [Message] {
        var next: [Message] = []
        while next.count < count, hasNext { next.append(waiting.removeFirst().message) }
        return next
    }
}

extension ParkingOrder: Sendable where Message: Sendable {}
