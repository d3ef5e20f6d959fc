import ChardIO
import Synchronization

/// Ends a request when its time is over, or when nothing has come for too long.
final class HTTPWatch: Sendable {
    private let end: MonotonicTime
    /// In nanoseconds; `Int64.max` where only the end counts.
    private let silence: Int64
    /// When something came last, in nanoseconds of the monotonic clock.
    private let lastHeard: Atomic<Int64>

    /// - Parameters:
    ///   - silence: The longest time without a byte; nil: only the end counts.
    ///   - beginning: The same for the time before the first byte; nil: as later.
    init(timeout: Duration, silence: Duration?, beginning: Duration? = nil) {
        let now = MonotonicTime.now
        end = now.advanced(by: timeout)
        self.silence = silence?.nanoseconds ?? .max
        // As if something had come when it is `silence` until the beginning must have come.
        let head = beginning.flatMap { beginning in silence.map { beginning - $0 } } ?? .zero
        lastHeard = Atomic(now.advanced(by: head).nanoseconds)
    }

    /// Notes that something came.
    func heard() { lastHeard.store(MonotonicTime.now.nanoseconds, ordering: .relaxed) }

    /// Runs `work`; cancels it when the time is over.
    ///
    /// - Throws: `HTTPCall.Failure.timedOut`, or what `work` throws.
    func guarding<Result: Sendable>(_ work: @escaping @Sendable () async throws -> Result) async throws -> Result {
        try await withThrowingTaskGroup(of: Result?.self) { group in
            group.addTask(operation: work)
            group.addTask {
                try await self.expire()
                return nil
            }
            defer { group.cancelAll() }
            guard let result = try await group.next() ?? nil else { throw HTTPCall.Failure.timedOut }
            return result
        }
    }

    /// Returns when the time is over.
    private func expire() async throws {
        while true {
            let quiet = MonotonicTime(nanoseconds: lastHeard.load(ordering: .relaxed)).advanced(byNanoseconds: silence)
            let wait = min(end, quiet).nanoseconds(since: .now)
            guard wait > 0 else { return }
            // A cancelled sleep keeps its memory until it would have ended.
            try await Task.sleep(for: min(.nanoseconds(wait), .seconds(10)))
        }
    }
}
