import DequeModule
import Synchronization

/// Limits how many messages of each lane are between the publish of their copy and their acknowledgement.
///
/// A worker that is killed then leaves both in the broker. Only a shared store can tell them from two messages that are
/// alike, so without one, both run.
final class MoveWindow: Sendable {
    private struct Waiter {
        let wanted: Int
        let continuation: CheckedContinuation<Int, Never>
    }

    private struct State {
        var free = MoveWindow.size
        var waiters: Deque<Waiter> = []

        mutating func take(upTo wanted: Int) -> Int {
            let granted = min(wanted, free)
            free -= granted
            return granted
        }
    }

    /// Each window takes one confirm's time, so a smaller one slows a burst of countdowns, and the tasks behind it.
    static let size = 8

    private let lanes = Mutex<[Int: State]>([:])

    /// Waits for room, in the order of the calls. Returns for how many messages there is room: at least one.
    func acquire(upTo wanted: Int, lane: Int) async -> Int {
        await withCheckedContinuation { continuation in
            let granted = lanes.withLock { lanes in
                let granted = lanes[lane, default: State()].take(upTo: wanted)
                if granted == 0 { lanes[lane]?.waiters.append(Waiter(wanted: wanted, continuation: continuation)) }
                return granted
            }
            if granted > 0 { continuation.resume(returning: granted) }
        }
    }

    func release(_ count: Int, lane: Int) {
        let served = lanes.withLock { lanes in
            guard var state = lanes.removeValue(forKey: lane) else { return [(Waiter, Int)]() }
            defer { lanes[lane] = state }
            state.free += count
            var served: [(Waiter, Int)] = []
            while state.free > 0, let waiter = state.waiters.popFirst() {
                served.append((waiter, state.take(upTo: waiter.wanted)))
            }
            return served
        }
        for (waiter, granted) in served { waiter.continuation.resume(returning: granted) }
    }
}
