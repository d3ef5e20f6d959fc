import CeleryWorker
import ChardIO
import Synchronization

/// A clock that stands still until a test needs a later time, so that a message's delay can be read exactly.
final class FrozenClock: EngineClock {
    private let time = Atomic(WallClock.microseconds)

    var wallTime: Int64 { time.load(ordering: .relaxed) }
    var now: MonotonicTime { MonotonicTime(nanoseconds: wallTime * 1000) }
    var executor: (any TaskExecutor)? { nil }

    func sleep(for duration: Duration) async throws { try await Task.sleep(for: duration) }

    /// Moves the clock to a time in microseconds since 1970. It never goes back.
    func advance(to later: Int64) { time.max(later, ordering: .relaxed) }
}
