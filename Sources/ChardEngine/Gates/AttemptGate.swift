import CeleryProtocol
import Logging

/// Runs only one of the messages that the gateway has published for a task. See `SendAttempt`.
struct AttemptGate: Gate {
    let results: RedisResults?
    let logger: Logger

    @inline(__always)
    func applies(to run: TaskRun) -> Bool { SendAttempt.guards(run.message.id) }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let results, let attempt = SendAttempt(run.message) else { return .pass }
        switch try await attempt.claim(run.message.id, in: results) {
        case .first: return .pass
        case .cancelled: return .refuse(.revoked(run.message, by: .id, ignoresResult: run.ignoresResult))
        case .duplicate:
            logger.info("Task \(run.message.label) was published twice; skipping attempt \(attempt.number)")
            return .discard
        }
    }
}
