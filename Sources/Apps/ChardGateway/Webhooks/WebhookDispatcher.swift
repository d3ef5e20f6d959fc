import CeleryWorker
import ChardCrypto
import Synchronization

/// Delivers the due webhooks of one client, so that a slow receiver delays no other client.
final class WebhookDispatcher: Sendable {
    /// The most attempts that run at the same time.
    private static let concurrency = 32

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
                try? await gateway.context.clock.sleep(for: .milliseconds(250))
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
            return try await queue.claim(limit: count, lease: sender.policy.timeout + .seconds(5))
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
                let delay = sender.policy.delay(afterAttempt: attempt.number, requested: requested)
                try await fail(attempt, reason: reason, retryAfter: delay)
            case .denied(let reason):
                gateway.access.noteDenial(of: client, "webhook of \(attempt.subject)", reason: reason)
                let delay = sender.policy.delay(afterAttempt: attempt.number, requested: nil)
                try await fail(attempt, reason: reason, retryAfter: delay)
            case .rejected(let reason):
                try await fail(attempt, reason: reason, retryAfter: nil)
            }
        } catch {
            // The attempt is repeated when its lease ends.
            report(error)
        }
    }

    /// Records a failed attempt. Without a delay, it was the last one.
    private func fail(_ attempt: WebhookQueue.Attempt, reason: String, retryAfter delay: Duration?) async throws {
        if let delay {
            counts.retried.add(1, ordering: .relaxed)
            return try await queue.settle(attempt, as: .delivering, error: reason, delay: delay)
        }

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
