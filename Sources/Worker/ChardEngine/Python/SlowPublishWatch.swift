import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Warns of each task that has waited for two seconds for the broker to accept its message.
///
/// All messages share one timer, because starting a timer takes longer than most publishes.
final class SlowPublishWatch: Sendable {
    private struct Publish {
        let due: MonotonicTime
        let warning: @Sendable () -> String
    }

    private struct State {
        /// The publishes that are under way by number, oldest first.
        var pending: OrderedDictionary<Int, Publish> = [:]
        var lastNumber = 0
        var isWatching = false
    }

    private static let warningDelay = Duration.seconds(2)

    private let clock: any EngineClock
    private let logger: Logger
    private let state = Mutex(State())

    init(clock: any EngineClock, logger: Logger) {
        self.clock = clock
        self.logger = logger
    }

    /// Starts watching a publish, and returns the number to pass to `end`.
    func begin(warning: @autoclosure @escaping @Sendable () -> String) -> Int {
        let (number, wasWatching) = state.withLock { state in
            state.lastNumber += 1
            state.pending[state.lastNumber] = Publish(due: clock.now.advanced(by: Self.warningDelay), warning: warning)
            return (state.lastNumber, exchange(&state.isWatching, with: true))
        }
        if !wasWatching { clock.spawn { await self.watch() } }
        return number
    }

    func end(_ number: Int) { state.withLock { $0.pending[number] = nil } }

    /// Logs the overdue publishes, and returns when none is pending.
    private func watch() async {
        var due: MonotonicTime? = clock.now.advanced(by: Self.warningDelay)
        while let next = due {
            try? await clock.sleep(for: .nanoseconds(next.nanoseconds(since: clock.now)))
            let now = clock.now
            let overdue = state.withLock { state in
                let overdue = Array(state.pending.values.prefix { $0.due <= now })
                state.pending.removeFirst(overdue.count)
                due = state.pending.values.first?.due
                state.isWatching = due != nil
                return overdue
            }
            for publish in overdue { logger.warning("\(publish.warning())") }
        }
    }
}
