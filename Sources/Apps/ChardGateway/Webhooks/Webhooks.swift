import CeleryWorker
import Synchronization

/// Notifies clients when their tasks and durable processes end.
///
/// The gateway reads the stored states instead of relying on workers, so it notices every kind of end, whichever
/// worker ran the task.
final class Webhooks: GatewayPart {
    /// The outcomes of this replica's attempts.
    final class Counts: Sendable {
        let delivered = Atomic(0)
        let retried = Atomic(0)
        let failed = Atomic(0)
    }

    private let context: GatewayContext
    private let counts = Counts()

    init(_ context: GatewayContext) throws { self.context = context }

    /// Throws if the client may not use the URL.
    func check(_ text: String, of request: GatewayRequest) throws {
        guard let policy = request.client.webhooks else {
            throw Problem(.forbidden, "the client may not use webhooks; set webhooks in its settings")
        }
        guard let url = WebhookURL(text) else { throw Problem(.invalid, "webhook must be \(WebhookURL.form)") }
        guard policy.allows(url) else {
            throw Problem(
                .forbidden,
                "the webhook URL at \(url.origin.prefix(100)) is not in the client's webhooks.allow"
            )
        }
    }

    /// Stores the webhooks of tasks. It is called after the tasks are recorded and before they are published, again for
    /// each attempt.
    func register(_ hooks: [(url: String, task: TaskRecord)], of client: GatewayClient) async throws {
        guard !hooks.isEmpty else { return }
        try await queue(of: client).register(hooks.map { (WebhookSubject(.task, $0.task.id), $0.url) })
    }

    func queue(of client: GatewayClient) -> WebhookQueue {
        WebhookQueue(
            redis: context.redis,
            prefix: context.prefix(of: client.name),
            retention: context.settings.retention
        )
    }

    func run(in gateway: Gateway) async {
        // These failures are not part of the health check: a replica that cannot read one database still accepts tasks.
        let failures = FailureTracker(logger: context.logger)
        await withDiscardingTaskGroup { group in
            for client in context.settings.access.clients.values {
                guard let policy = client.webhooks else { continue }
                let queue = queue(of: client)
                let watch = WebhookWatch(client: client, queue: queue, gateway: gateway, failures: failures)
                let dispatcher = WebhookDispatcher(
                    client: client,
                    policy: policy,
                    queue: queue,
                    gateway: gateway,
                    counts: counts
                )
                group.addTask { await watch.run() }
                group.addTask { await dispatcher.run() }
            }
        }
    }

    func metrics() -> [HealthMetric] {
        let outcomes = [
            (name: "delivered", count: counts.delivered.load(ordering: .relaxed)),
            (name: "retried", count: counts.retried.load(ordering: .relaxed)),
            (name: "failed", count: counts.failed.load(ordering: .relaxed)),
        ]
        return [
            HealthMetric(
                "chard_gateway_webhook_attempts_total",
                isCounter: true,
                "Attempts to deliver a webhook.",
                outcomes.map { (labels: [("outcome", $0.name)], value: Double($0.count)) }
            )
        ]
    }
}
