import ChardIO

/// The source of time and of background tasks. A simulation replaces both, so that its runs are repeatable.
package protocol EngineClock: Sendable {
    /// Microseconds since 1970.
    var wallTime: Int64 { get }
    var now: MonotonicTime { get }
    /// Where background work runs; nil for Swift's shared threads.
    var executor: (any TaskExecutor)? { get }

    /// Suspends the current task.
    ///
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

    /// Starts background work on the clock's executor.
    @discardableResult
    package func spawn(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        Task(executorPreference: executor) { await body() }
    }
}

extension Backoff {
    /// Sleeps for the current pause, and lengthens the next one. Returns at once if the task is cancelled.
    ///
    /// The pause has no jitter, so that a simulation is repeatable.
    package mutating func sleep(_ clock: any EngineClock) async {
        try? await clock.sleep(for: pause)
        grow()
    }
}

/// The real clocks, with Swift's shared threads for background work.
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
