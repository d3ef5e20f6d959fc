import CeleryWorker

/// Notifies clients when their tasks end.
final class Webhooks: GatewayPart {
    init(_ site: GatewaySite) throws {}

    /// Called before a task with a webhook is admitted. Throws if the client may not use the URL.
    func check(_ url: String, of request: GatewayRequest) throws {
        throw Problem(.forbidden, "the client may not use webhooks")
    }

    /// Called after the tasks are recorded and before they are published, again for each attempt.
    func register(_ hooks: [(url: String, task: TaskRecord)], of client: GatewayClient) async throws {}
}
