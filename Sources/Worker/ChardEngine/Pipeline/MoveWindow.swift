import DequeModule
import Synchronization

/// Limits how many messages of each queue are between the publish of their copy and their acknowledgement.
///
/// A worker that is killed at that point leaves both the message and its copy in the broker. Only a shared store can
/// distinguish them from two identical messages, so without one, both run.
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

    /// How many messages of one queue may be moving. Each window takes the time of one confirm, so a smaller one slows
    /// a burst of countdowns, and the tasks behind it.
    static let size = 8

    /// The window of each queue, by the queue's index.
    private let windows = Mutex<[Int: State]>([:])

    /// Waits for room, in the order of the calls. Returns for how many messages there is room, which is at least one.
    func acquire(upTo wanted: Int, lane queueIndex: Int) async -> Int {
        await withCheckedContinuation { continuation in
            let granted = windows.withLock { windows in
                let granted = windows[queueIndex, default: State()].take(upTo: wanted)
                if granted == 0 {
                    windows[queueIndex]?.waiters.append(Waiter(wanted: wanted, continuation: continuation))
                }
                return granted
            }
            if granted > 0 { continuation.resume(returning: granted) }
        }
    }

    /// Returns room to a queue's window, and resumes the callers that it is enough for.
    func release(_ count: Int, lane queueIndex: Int) {
        let served = windows.withLock { windows in
            guard var state = windows.removeValue(forKey: queueIndex) else { return [(Waiter, Int)]() }
            defer { windows[queueIndex] = state }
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
