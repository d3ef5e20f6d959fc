/// Every operation below `/v1`.
enum Endpoints {
    static let all: [Endpoint] = [
        TaskEndpoints.all, ProcessEndpoints.all, SessionEndpoints.all, WebhookEndpoints.all,
    ].flatMap { $0 }

    /// The requests that the gateway sends, by event type.
    static let webhooks: [(name: String, summary: String, body: Schema)] = WebhookEndpoints.events
}
