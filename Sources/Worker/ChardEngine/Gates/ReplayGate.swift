import CeleryProtocol
import ChardRedis
import Logging

/// In strict signing mode, lets each published message pass once.
///
/// It is the first gate, so a replay acquires nothing. A worker's copy of a message (a delay, a holding queue, a lease) gets
/// a new nonce. A redelivery passes, because only the broker can mark a message as one.
struct ReplayGate: Gate {
    /// How far the clocks of two workers may differ, in seconds.
    private static let skew = 300
    /// The suffix of a claim if the sender has published the message again.
    private static let repeatMark = "/again"

    private let results: RedisResults
    private let clock: any EngineClock
    private let logger: Logger
    private let worker = TaskID.make()

    init?(_ context: WorkerContext) {
        guard context.configuration.signing?.mode == .strict, let results = context.celery.store else { return nil }
        self.results = results
        clock = context.clock
        logger = context.logger
    }

    func applies(to run: TaskRun) -> Bool { true }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let headers = SignedHeaders(run.message) else {
            return .refuse(.untrusted(.signature, "its headers are not signed", run.message))
        }
        let delivery = run.delivery
        let frame = run.delivery.frame
        let left = headers.until - Int(clock.wallTime / 1_000_000)
        guard left >= 0 || frame.redelivered else {
            let reason = "it is older than its producer's signing.max_age, so it could be a replay"
            return .refuse(.untrusted(.tooOld, reason, run.message))
        }
        // The same delivery passes the gates again after a short wait in this worker.
        let mark = run.message.isAgain ? Self.repeatMark : ""
        let owner = "\(worker)/\(delivery.epoch)/\(frame.channel)/\(frame.deliveryTag)\(mark)"
        // An exchange may route one message to several queues.
        let key = "\(results.commands.globalPrefix)chard-nonce-\(headers.nonce)-\(delivery.lane.queue.name)"
        let holder = try await results.client.evaluate(
            Self.claimScript,
            keys: [key],
            arguments: [owner, max(0, left) + Self.skew]
        ).text
        if holder == owner || frame.redelivered { return .pass }
        // Only the second of the two messages is marked, and it can overtake the first on another worker.
        guard run.message.isAgain || holder?.hasSuffix(Self.repeatMark) == true else {
            return .refuse(.untrusted(.replay, "it was received before", run.message))
        }
        logger.info("Task \(run.message.label) was published twice; skipping the second message")
        return .discard
    }

    private static let claimScript = LuaLibrary.standard.script(PackageResources.nonce_claim_lua)
}
