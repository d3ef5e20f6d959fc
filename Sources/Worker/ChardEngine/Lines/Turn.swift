import ChardIO
import Synchronization

/// One call of a line, with the permit that it has got for the line's first message. What no task uses is given back.
final class Turn: Sendable {
    struct State {
        var slot: Holds.Slot?
        var token: RateLimits.Limit?
        var budget: KeyedPermits.Budget?
        /// Whether its message has come from a holding queue.
        var hasFetched = false
        /// Whether a queued message has passed it because of its priority.
        var wasOutranked = false
    }

    let key: LineKey
    let time: MonotonicTime
    /// Whether it passes the queued messages of its priority.
    let goesFirst: Bool
    let share: Share
    private let scale: PriorityScale
    let state = Mutex(State())

    init(_ key: LineKey, _ line: WaitingLine, _ scale: PriorityScale, at time: MonotonicTime) {
        (self.key, self.time, self.scale) = (key, time, scale)
        (share, goesFirst) = (line.share(of: key.line), time < line.keepsSlotUntil)
    }

    func rank(of entry: PriorityDispatch.Entry) -> Int? { scale.rank(entry.batch, entry.index) }

    /// Positive if the line has the higher priority, and negative if the message has.
    func lead(over entry: PriorityDispatch.Entry) -> Int {
        share.rank.map { $0 - (rank(of: entry) ?? $0) } ?? 0
    }

    func takeSlot(of line: FlowLine) -> Holds.Slot? { state.withLock { $0.slot?.line == line ? $0.slot.take() : nil } }

    func takeToken(of limit: RateLimits.Limit) -> Bool {
        state.withLock { $0.token == limit && $0.token.take() != nil }
    }
}
