import Synchronization

/// One call of a line, with the permit that it has got for the line's first message. What no task uses is given back.
final class Turn: Sendable {
    struct State {
        var slot: Holds.Slot?
        var token: RateLimits.Limit?
        /// Whether its message has come from a holding queue.
        var hasFetched = false
    }

    let key: LineKey
    let state = Mutex(State())

    init(_ key: LineKey) { self.key = key }

    func takeSlot(of line: FlowLine) -> Holds.Slot? { state.withLock { $0.slot?.line == line ? $0.slot.take() : nil } }

    func takeToken(of limit: RateLimits.Limit) -> Bool {
        state.withLock { $0.token == limit && $0.token.take() != nil }
    }
}
