import DequeModule

/// Messages on their way to a waiting room, in the order in which they came.
///
/// The first of a burst ask Redis for a slot while later ones know already that there is none, and a thread may stand still while
/// another goes on. So each has a ticket from the moment when a runner takes it, and nobody goes before an undecided one.
struct ParkingOrder<Message> {
    /// Of those for whom it is open whether they will wait, from the oldest.
    private var undecided: Deque<Int> = []
    private var waiting: Deque<(ticket: Int, message: Message)> = []
    private var issued = 0

    /// Whether `take` would return something.
    var hasNext: Bool {
        guard let first = waiting.first else { return false }
        return first.ticket < undecided.first ?? .max
    }

    /// Keeps a place: nobody who comes later is taken until it is given up.
    mutating func reserve() -> Int {
        issued += 1
        undecided.append(issued)
        return issued
    }

    mutating func release(_ ticket: Int) {
        if let index = undecided.firstIndex(of: ticket) { undecided.remove(at: index) }
    }

    /// - Parameter ticket: Of the place that was kept for it; nil: it is the last.
    mutating func add(_ message: Message, at ticket: Int?) {
        if ticket == nil { issued += 1 }
        let ticket = ticket ?? issued
        let before = waiting.lastIndex { $0.ticket < ticket }
        waiting.insert((ticket, message), at: before.map { $0 + 1 } ?? 0)
    }

    /// The first ones, so many at most, before whom nobody can come any more.
    mutating func take(_ count: Int) -> [Message] {
        var next: [Message] = []
        while next.count < count, hasNext { next.append(waiting.removeFirst().message) }
        return next
    }
}

extension ParkingOrder: Sendable where Message: Sendable {}
