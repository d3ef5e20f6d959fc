import CeleryWorker
import ChardRedis

/// The limits of each client, across all replicas. A client without limits costs no Redis command.
final class Limits: GatewayPart {
    private let context: GatewayContext
    private let sweepers: [String: InFlightSweeper]

    init(_ context: GatewayContext) {
        self.context = context
        sweepers = context.settings.access.clients.filter { $0.value.limits.maxInFlight != nil }.mapValues { client in
            InFlightSweeper(
                context.redis,
                key: context.prefix(of: client.name) + "flight",
                timeout: client.limits.inFlightTimeout,
                clock: context.clock
            )
        }
    }

    /// The client's limits for the scripts. Empty if it has none.
    func argument(for client: GatewayClient) -> String { client.limits.argument }

    /// Releases the client's ended tasks if `admit` has found too many in flight.
    ///
    /// - Returns: Whether to call `admit` again.
    func makeRoom(after reason: String, for client: GatewayClient, in gateway: Gateway) async throws -> Bool {
        guard reason == "flight", let sweeper = sweepers[client.name] else { return false }
        let inApp: InFlightSweeper.AppStates = { environment, ids in
            guard (try? gateway.tasks.backend(named: environment))?.states.needsApp == true else { return nil }
            return try await gateway.tasks.views(of: ids, client: client.name, in: gateway).map { view in
                view?.meta == nil ? .unknown : view?.hasEnded == true ? .ended : .running
            }
        }
        return try await withDeadline(context.settings.timeout, "counting the tasks in flight", clock: context.clock) {
            try await sweeper.sweep(inApp: inApp) { gateway.environments[$0]?.celery }
        }
    }

    /// The response to a reason that `admit` has returned.
    func problem(_ reason: String, retryAfter: Duration, client: GatewayClient) -> Problem {
        let limits = client.limits
        switch reason {
        case "batch":
            let most = [limits.rate.map { _ in limits.burst }, limits.quota, limits.maxInFlight].compactMap { $0 }.min()
            return Problem(
                .tooLarge,
                "the limits of \(client.name) allow at most \(most ?? 0) tasks at once; split the batch"
            )
        case "quota":
            let detail = "\(client.name) would exceed its quota of \(limits.quota ?? 0) per day; it resets at 00:00 UTC"
            return Problem(.quotaExceeded, detail, retryAfter: retryAfter)
        case "flight":
            let detail =
                "\(client.name) may have \(limits.maxInFlight ?? 0) tasks in flight; wait for one to end, or cancel one"
            return Problem(.tooManyInFlight, detail, retryAfter: retryAfter)
        default:
            let detail =
                "\(client.name) has exceeded its rate of \(limits.rate?.description ?? ""); send fewer requests"
            return Problem(.rateLimited, detail, retryAfter: retryAfter)
        }
    }

    /// Called for every authenticated request except those that send tasks, before its handler.
    func admit(_ request: GatewayRequest, to endpoint: Endpoint) async throws {
        let client = request.client
        guard client.limits.rate != nil else { return }
        try await count(with: GatewayScripts.countRequest, limits: client.limits.argument, for: client)
    }

    /// Counts a durable process against the quota. Its request has been counted against the rate already.
    func start(by client: GatewayClient) async throws {
        guard let quota = client.limits.quota else { return }
        try await count(with: GatewayScripts.countProcess, limits: "0 0 \(quota) 0", for: client)
    }

    /// Undoes `start(by:)` for a process that was not started. If this fails, the client only loses one unit of quota.
    func refundStart(by client: GatewayClient) async {
        guard client.limits.quota != nil else { return }
        _ = try? await context.redis.evaluate(GatewayScripts.refundProcess, keys: [context.prefix(of: client.name)])
    }

    private func count(with script: RedisScript, limits: String, for client: GatewayClient) async throws {
        let reply = try await context.redis.evaluate(
            script,
            keys: [context.prefix(of: client.name)],
            arguments: [limits]
        )
        guard let refusal = reply.array, let reason = refusal.first?.text else { return }
        throw problem(reason, retryAfter: .milliseconds(refusal.last?.integer ?? 1000), client: client)
    }
}

extension Problem.Kind {
    static let quotaExceeded = Self(429, "quota-exceeded", "The client has used its daily quota")
    static let tooManyInFlight = Self(429, "too-many-in-flight", "The client has too many unfinished tasks")
}
