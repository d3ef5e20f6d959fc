import CeleryWorker
import ChardMonitorModel
import ChardRedis

/// Records who sent a task through the API. The sender gets its result unredacted, because a program needs values such
/// as `next_page_token`. The record is in Redis, so that every monitor knows it for as long as the result is kept.
extension Monitor {
    private static var senderTimeout: Duration { .seconds(2) }

    /// Records the sender of these tasks. If that fails, their results stay redacted.
    func recordSender(_ identity: Identity, of ids: [String]) async {
        guard let client = celery.resultClient, !ids.isEmpty else { return }
        let resultLifetime = celery.configuration.resultBackend.expires ?? .seconds(7 * 86_400)
        // The record lasts a day longer, because the result's own lifetime begins only when the task ends.
        let seconds = Int(resultLifetime.totalSeconds) + 86_400
        let commands = ids.map { RedisCommand("SET", key: senderKey($0), identity.name, "EX", seconds) }
        _ = try? await client.pipeline(commands, timeout: Self.senderTimeout)
    }

    /// The redaction of a task's result for one user. The operator who sent the task gets none.
    func redaction(ofResult id: String, for identity: Identity) async -> Redaction {
        let command = RedisCommand("GET", key: senderKey(id))
        let sender = try? await celery.resultClient?.send(command, timeout: Self.senderTimeout).text
        return identity.role >= .operator_ && sender == identity.name ? .nothing : redaction
    }

    private func senderKey(_ id: String) -> String {
        "\(celery.configuration.resultBackend.keyPrefix)chard:monitor:sender:\(id)"
    }
}

extension Redaction {
    /// A redaction that leaves everything as it is.
    static let nothing = Redaction([])
}
