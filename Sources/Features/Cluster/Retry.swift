import ChardIO
import Logging

/// Says once that something is away and once that it is back, and waits between attempts: 0.5 s, then up to 10 s. Answers
/// that come one after the other, as of a service that changes all the time, are asked for twice a second at most.
struct Retry {
    private let subject: String
    private let logger: Logger
    private var failures = 0
    private var backoff = Backoff(from: .milliseconds(500), to: .seconds(10))
    private var lastSuccess: ContinuousClock.Instant?
    private static let leastInterval = Duration.milliseconds(500)

    init(_ subject: String, _ logger: Logger) {
        self.subject = subject
        self.logger = logger
    }

    /// Returns when the next question may be asked.
    mutating func succeeded() async {
        if failures > 0 { logger.notice("\(subject): Consul is available again") }
        failures = 0
        backoff.reset()
        if let next = lastSuccess.map({ $0 + Self.leastInterval }), next > .now { try? await Task.sleep(until: next) }
        lastSuccess = .now
    }

    /// Returns after a pause, or when the task is cancelled.
    mutating func failed(_ error: any Error) async {
        guard !Task.isCancelled else { return }
        if failures == 0 { logger.warning("\(subject): \(error); retrying in the background") }
        failures += 1
        try? await Task.sleep(for: backoff.pause * Double.random(in: 0.75...1.25))
        backoff.grow()
    }
}
