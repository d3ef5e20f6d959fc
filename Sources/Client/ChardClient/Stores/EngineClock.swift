import ChardIO

/// Time and background work. A simulation replaces both to make a history repeatable.
package protocol EngineClock: Sendable {
    /// Microseconds since 1970.
    var wallTime: Int64 { get }
    var now: MonotonicTime { get }
    /// Where background work runs; nil for Swift's shared threads.
    var executor: (any TaskExecutor)? { get }

    /// - Throws: `CancellationError`.
    func sleep(for duration: Duration) async throws

    /// Waits between two rounds of periodic work. It may end up to a second early, to share a wake-up with other work.
    ///
    /// - Throws: `CancellationError`.
    func waitForNextRound(atMost interval: Duration) async throws
}

extension EngineClock {
    /// Seconds since 1970.
    package var seconds: Double { Double(wallTime) / 1e6 }

    package func waitForNextRound(atMost interval: Duration) async throws { try await sleep(for: interval) }

    @discardableResult
    package func spawn(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        Task(executorPreference: executor) { await body() }
    }
}

extension Backoff {
    /// Without jitter, so that a simulation is repeatable. Returns at once if the task is cancelled.
    package mutating func sleep(_ clock: any EngineClock) async {
        try? await clock.sleep(for: pause)
        grow()
    }
}

package struct SystemClock: EngineClock {
    package init() {}

    package var wallTime: Int64 { WallClock.microseconds }
    package var now: MonotonicTime { .now }
    package var executor: (any TaskExecutor)? { nil }

    /// Sleeps in steps, because a cancelled `Task.sleep` keeps its memory until it would have ended. With a timeout of
    /// hours for each task, that adds up like a leak.
    package func sleep(for duration: Duration) async throws {
        let end = ContinuousClock.now + duration
        let step = Duration.seconds(10)
        while ContinuousClock.now + step < end { try await Task.sleep(for: step) }
        try await Task.sleep(until: end)
    }

    package func waitForNextRound(atMost interval: Duration) async throws { try await Tick.sleep(atMost: interval) }
}
