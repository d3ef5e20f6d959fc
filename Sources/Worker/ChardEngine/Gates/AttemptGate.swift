import CeleryProtocol
import ChardStores
import Logging

/// Runs only one of the messages that the gateway has published for a task, and none after a cancel. See `SendAttempt`.
struct AttemptGate: Gate {
    let results: RedisResults?
    let logger: Logger

    @inline(__always)
    func applies(to run: TaskRun) -> Bool {
        SendAttempt.guards(run.message.id) || run.message.rootID.map(SendAttempt.guards) == true
    }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let results, !results.isDenied else { return .pass }
        let message = run.message
        let revoked = { Verdict.refuse(.revoked(message, by: .id, ignoresResult: run.ignoresResult)) }
        guard SendAttempt.guards(message.id), let attempt = SendAttempt(message) else {
            // A later step of a workflow from the gateway is revoked if that workflow was cancelled.
            guard let id = message.gatewayTaskID else { return .pass }
            return try await SendAttempt.isCancelled(id, in: results) ? revoked() : .pass
        }
        switch try await attempt.claim(message.id, in: results) {
        case .first: return .pass
        case .cancelled: return revoked()
        case .duplicate:
            logger.info("Task \(message.label) was published twice; skipping attempt \(attempt.number)")
            return .discard
        }
    }
}
