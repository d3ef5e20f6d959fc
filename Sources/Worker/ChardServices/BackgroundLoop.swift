import ChardClient
import ChardIO

/// Repeats a job until its task is cancelled. Failures are reported to the health check and the log.
///
/// A failed job is retried soon, so that a lease does not miss a renewal. The retries back off up to the interval.
package struct BackgroundLoop: Sendable {
    /// Returns the time until the next round, or nil for the usual interval.
    package typealias Job = @Sendable (_ round: Int) async throws -> Duration?

    /// This is shorter than the time after which `FailureTracker` considers a failure resolved.
    private static let longestBackoff = Duration.seconds(5)

    private let operation: String
    private let interval: Duration
    private let sharesWakeUps: Bool
    private let failures: FailureTracker
    private let clock: any EngineClock
    private let stopsWork: @Sendable (any Error) -> Bool
    private let job: Job

    /// - Parameters:
    ///   - operation: Describes the job in the log, as in "renewing leases".
    ///   - sharesWakeUps: Whether a round may start up to a second early, which saves an idle process a wake-up.
    ///   - stopsWork: Whether an error makes the process unready. Otherwise it is impaired.
    package init(
        _ operation: String,
        every interval: Duration,
        for celery: Celery,
        sharesWakeUps: Bool = false,
        stopsWork: @escaping @Sendable (any Error) -> Bool = { _ in false },
        job: @escaping Job
    ) {
        self.operation = operation
        self.interval = interval
        self.sharesWakeUps = sharesWakeUps
        self.stopsWork = stopsWork
        self.job = job
        failures = celery.troubles
        clock = celery.clock
    }

    /// Runs several loops concurrently.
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
                failures.note(operation, error, isBypassed: !stopsWork(error))
                pause = backoff.pause
                backoff.grow()
            }

            failures.review()
            round += 1
            if sharesWakeUps, pause == nil {
                try? await clock.waitForNextRound(atMost: interval)
            } else {
                try? await clock.sleep(for: pause ?? interval)
            }
        }
    }
}
