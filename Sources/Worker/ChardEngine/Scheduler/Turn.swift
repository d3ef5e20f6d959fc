import ChardIO
import Synchronization

/// A line's request for a slot of the worker. It competes with queued messages in `PriorityDispatch`.
final class Turn: Sendable {
    /// How it competes.
    enum Place: Equatable {
        /// As the message in memory with this number would.
        case queued(number: Int)
        case due
        /// It alternates with queued messages.
        case parked
        /// By the run time of its fairness key.
        case fair
    }

    /// What `WaitingLines` has got for it. The scheduler never reads this.
    struct State {
        var permit = Permit()
        /// Whether its message has come from a holding queue.
        var isFetched = false
        var start = MonotonicTime(nanoseconds: 0)
    }

    let key: LineKey
    let place: Place
    let share: Share
    let time: MonotonicTime
    /// Whether it passes the queued messages of its priority.
    let goesFirst: Bool
    private let scale: PriorityScale?
    let state = Mutex(State())

    init(_ line: Line, scale: PriorityScale?, at time: MonotonicTime) {
        key = line.key
        place = line.placeOfTurn
        share = line.share
        goesFirst = time < line.keepsSlotUntil
        self.time = time
        self.scale = scale
    }

    var isFetched: Bool { state.withLock(\.isFetched) }

    func takePermit() -> Permit { state.withLock { exchange(&$0.permit, with: Permit()) } }

    func rank(of entry: PriorityDispatch.Entry) -> Int? { entry.turn?.share.rank ?? rankOfMessage(entry) }

    /// Positive if the line has the higher priority, and negative if the entry has.
    func lead(over entry: PriorityDispatch.Entry) -> Int {
        share.rank.map { $0 - (rank(of: entry) ?? $0) } ?? 0
    }

    private func rankOfMessage(_ entry: PriorityDispatch.Entry) -> Int? {
        entry.rank == .turn ? nil : scale?.rank(entry.batch, entry.index)
    }
}
