import Synchronization

/// Lets a task wait for a condition that other threads make true. They call `notify` after each change.
package final class ChangeSignal: Sendable {
    private struct State {
        var waiters: [Int: AsyncStream<Void>.Continuation] = [:]
        var lastID = 0
    }

    private let state = Mutex(State())

    package init() {}

    /// Wakes all waiters. It evaluates no condition, so the caller may hold the locks that conditions take. It costs
    /// one lock while nobody waits.
    package func notify() {
        guard let waiters = state.withLock({ $0.waiters.isEmpty ? nil : $0.waiters }) else { return }
        for waiter in waiters.values { waiter.yield() }
    }

    /// Returns true as soon as the condition holds. Returns false after `limit`, or when the task is cancelled.
    @discardableResult
    package func wait(atMost limit: Duration? = nil, until condition: () -> Bool) async -> Bool {
        let (changes, waiter) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let id = state.withLock { state in
            state.lastID += 1
            state.waiters[state.lastID] = waiter
            return state.lastID
        }
        defer { state.withLock { $0.waiters[id] = nil } }
        if condition() { return true }

        let timer = limit.map { limit in
            Task {
                try? await SystemClock().sleep(for: limit)
                waiter.finish()
            }
        }
        defer { timer?.cancel() }
        for await _ in changes where condition() { return true }
        return condition()
    }
}
