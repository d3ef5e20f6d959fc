import CeleryProtocol
import OrderedCollections

extension WorkerCore {
    /// The field among Chard's own `stats` that has the worker's name as a `RunHolder`.
    static let holderField = "holder"
    private static let holderReplyTimeout = Duration.seconds(2)

    /// Asks a worker whose records have expired whether it is running, because it may only be cut off from Redis.
    ///
    /// - Throws: A transient error of the broker, during which the answer is unknown.
    func isHolderAlive(_ holder: String) async throws -> Bool {
        guard configuration.worker.remoteControl else { return false }
        // Other workers may have the same node name, so the first reply is not enough.
        let nodes = [RunHolder.nodename(of: holder)]
        let options = ControlClient.Options(to: nodes, timeout: Self.holderReplyTimeout, limit: .max)
        do {
            let replies = try await celery.control.broadcast("stats", options)
            return replies.contains { $0.value["chard"]?[Self.holderField]?.stringValue == holder }
        } catch  where (error as? BrokerError)?.kind == .denied {
            return false
        }
    }
}
