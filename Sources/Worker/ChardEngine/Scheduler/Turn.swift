import ChardHTTP
import ChardIO
import Synchronization

/// A line's request for a slot of the worker. It competes with queued messages in `PriorityDispatch`.
final class Turn: Sendable {
    /// How a turn competes for a slot.
    enum Place: Equatable {
        /// The turn competes as the message in memory with this number would.
        case queued(number: Int)
        /// The turn competes as a message whose delay has ended.
        case due
        /// The turn alternates with queued messages.
        case parked
        /// The turn competes by the run time of its fairness key.
        case fair
    }

    /// What `WaitingLines` has acquired for the turn. The scheduler never reads it.
    struct State {
        var permit = Permit()
        /// Whether the turn's message has come from a holding queue.
        var isFetched = false
        var start = MonotonicTime(nanoseconds: 0)
        /// The server's turn for the task's first call.
        var server: CallTurn?
    }

    let key: LineKey
    let place: Place
    let share: Share
    let time: MonotonicTime
    /// Whether the turn passes the queued messages of its priority.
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

    func takeServerTurn() -> CallTurn? { state.withLock { $0.server.take() } }

    func rank(of entry: PriorityDispatch.Entry) -> Int? { entry.turn?.share.rank ?? rankOfMessage(entry) }

    /// Compares the line's priority with an entry's. The result is positive if the line's is higher, and 0 if either is
    /// unknown.
    func lead(over entry: PriorityDispatch.Entry) -> Int {
        guard let own = share.rank, let other = rank(of: entry) else { return 0 }
        return own - other
    }

    private func rankOfMessage(_ entry: PriorityDispatch.Entry) -> Int? {
        entry.rank == .turn ? nil : scale?.rank(entry.batch, entry.index)
    }
}
