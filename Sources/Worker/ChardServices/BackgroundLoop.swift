import ChardClient
import ChardIO

/// Repeats a job until it is cancelled. Health and the log report a failure.
///
/// A failed job is repeated soon, and then backs off up to its interval: a lease must not miss a renewal.
package struct BackgroundLoop: Sendable {
    /// Returns the time until the next round, or nil for the usual interval.
    package typealias Job = @Sendable (_ round: Int) async throws -> Duration?

    /// Shorter than the time after which `FailureTracker` considers a failure resolved.
    private static let longestBackoff = Duration.seconds(5)

    private let what: String
    private let interval: Duration
    private let sharesWakeUps: Bool
    private let troubles: FailureTracker
    private let clock: any EngineClock
    private let stopsWork: @Sendable (any Error) -> Bool
    private let job: Job

    /// - Parameters:
    ///   - what: The job, as in "renewing leases".
    ///   - sharesWakeUps: Whether a round may start up to a second early, which saves an idle process a wake-up.
    ///   - stopsWork: Whether an error makes the process unready. Otherwise it is impaired.
    package init(
        _ what: String,
        every interval: Duration,
        for celery: Celery,
        sharesWakeUps: Bool = false,
        stopsWork: @escaping @Sendable (any Error) -> Bool = { _ in false },
        job: @escaping Job
    ) {
        self.what = what
        self.interval = interval
        self.sharesWakeUps = sharesWakeUps
        self.stopsWork = stopsWork
        self.job = job
        troubles = celery.troubles
        clock = celery.clock
    }

    /// Runs several side by side.
    package static func run(_ loops: [BackgroundLoop]) async {
        await withDiscardingTaskGroup { group in
            for loop in loops { group.addTask { await loop.run() } }
        }
    }

    package func run() async {
        var round = 0
        var backoff = Backoff(from: min(interval / 4, .milliseconds(250)), to: min(interval, Self.longestBackoff))
        while !Task.isCancelled {
            var pause: Duration?
            do {
                pause = try await job(round)
                backoff.reset()
            } catch {
                if Task.isCancelled { return }
                troubles.note(what, error, isBypassed: !stopsWork(error))
                pause = backoff.pause
                backoff.grow()
            }
            troubles.review()
            round += 1
            if sharesWakeUps, pause == nil {
                try? await clock.waitForNextRound(atMost: interval)
            } else {
                try? await clock.sleep(for: pause ?? interval)
            }
        }
    }
}
