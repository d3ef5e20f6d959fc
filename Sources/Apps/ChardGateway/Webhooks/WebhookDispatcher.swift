import CeleryWorker
import ChardCrypto
import Synchronization

/// Delivers the due webhooks of one client, so that a slow receiver delays no other client.
final class WebhookDispatcher: Sendable {
    /// The most attempts that run at the same time.
    private static let concurrency = 32
    private static let pollInterval = Duration.milliseconds(250)
    /// How long a lease outlasts the time limit of its attempt, which leaves time to record the outcome.
    private static let leaseMargin = Duration.seconds(5)

    private let client: GatewayClient
    private let queue: WebhookQueue
    private let sender: WebhookSender
    private let gateway: Gateway
    private let counts: Webhooks.Counts
    /// The number of tasks that are delivering webhooks.
    private let running = Atomic(0)

    init(client: GatewayClient, policy: WebhookPolicy, queue: WebhookQueue, gateway: Gateway, counts: Webhooks.Counts) {
        self.client = client
        self.queue = queue
        self.gateway = gateway
        self.counts = counts
        sender = WebhookSender(policy: policy)
    }

    func run() async {
        await withDiscardingTaskGroup { group in
            while !Task.isCancelled {
                for attempt in await claim(Self.concurrency - running.load(ordering: .relaxed)) {
                    running.add(1, ordering: .relaxed)
                    group.addTask { await self.work(from: attempt) }
                }
                try? await gateway.context.clock.sleep(for: Self.pollInterval)
            }
        }
    }

    /// Continues with further webhooks, so that a backlog does not drain at the pace of the polling.
    private func work(from first: WebhookQueue.Attempt) async {
        var next: WebhookQueue.Attempt? = first
        while let attempt = next {
            await deliver(attempt)
            next = await claim(1).first
        }
        running.subtract(1, ordering: .relaxed)
    }

    private func claim(_ count: Int) async -> [WebhookQueue.Attempt] {
        guard count > 0, !Task.isCancelled else { return [] }
        do {
            return try await queue.claim(limit: count, lease: sender.policy.timeout + Self.leaseMargin)
        } catch {
            report(error)
            return []
        }
    }

    private func deliver(_ attempt: WebhookQueue.Attempt) async {
        do {
            let body = try Ciphertext.decryptIfNeeded(attempt.body)
            switch try await sender.send(body, id: attempt.subject.messageID, to: attempt.url) {
            case .delivered:
                counts.delivered.add(1, ordering: .relaxed)
                // A separate task is not cancelled by a shutdown, which would otherwise cause a duplicate delivery.
                try await Task { try await queue.settle(attempt, as: .delivered) }.value
            case .failed(let reason, let requested):
                try await retryOrGiveUp(attempt, reason: reason, requestedDelay: requested)
            case .denied(let reason):
                gateway.access.noteDenial(of: client, "webhook of \(attempt.subject)", reason: reason)
                try await retryOrGiveUp(attempt, reason: reason, requestedDelay: nil)
            case .rejected(let reason):
                try await giveUp(attempt, reason: reason)
            }
        } catch {
            // The attempt is repeated when its lease ends.
            report(error)
        }
    }

    /// Schedules the next attempt, unless the failed one was the last that the policy allows.
    private func retryOrGiveUp(
        _ attempt: WebhookQueue.Attempt,
        reason: String,
        requestedDelay: Duration?
    ) async throws {
        guard let delay = sender.policy.delay(afterAttempt: attempt.number, requested: requestedDelay) else {
            return try await giveUp(attempt, reason: reason)
        }
        counts.retried.add(1, ordering: .relaxed)
        try await queue.settle(attempt, as: .delivering, error: reason, delay: delay)
    }

    private func giveUp(_ attempt: WebhookQueue.Attempt, reason: String) async throws {
        counts.failed.add(1, ordering: .relaxed)
        gateway.context.logger.error(
            """
            cannot deliver the webhook of \(attempt.subject) of client \(client.name) to \
            \(WebhookURL(attempt.url)?.origin ?? "its URL"): \(reason); attempt \(attempt.number) was the last
            """
        )
        try await queue.settle(attempt, as: .failed, error: reason)
    }

    private func report(_ error: any Error) {
        if !Task.isCancelled { gateway.context.celery.troubles.note("delivering webhooks", error, isBypassed: true) }
    }
}
