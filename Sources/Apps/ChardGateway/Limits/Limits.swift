import CeleryWorker
import ChardRedis

/// Enforces the limits of each client across all replicas. A client without limits costs no Redis command.
///
/// Requests that send tasks are counted by `TaskLedger`, in the script that records the tasks.
final class Limits: GatewayPart {
    private let context: GatewayContext
    /// A sweeper for each client that has `max_in_flight`, by the client's name.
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

    /// Stops counting the client's ended tasks as in flight.
    ///
    /// - Returns: Whether a sweep has run, so that a denied request is worth another attempt.
    func releaseEndedTasks(of client: GatewayClient, in gateway: Gateway) async throws -> Bool {
        guard let sweeper = sweepers[client.name] else { return false }
        let inApp: InFlightSweeper.AppStates = { environment, ids in
            guard let backend = try? gateway.tasks.backend(named: environment), backend.states.needsApp else {
                return nil
            }
            return try await gateway.tasks.views(of: ids, client: client.name).map(Self.progress)
        }
        return try await withDeadline(context.settings.timeout, "counting the tasks in flight", clock: context.clock) {
            try await sweeper.sweep(inApp: inApp) { gateway.environments[$0]?.celery }
        }
    }

    private static func progress(of view: TaskView?) -> InFlightTask.Progress {
        guard let view, view.meta != nil else { return .unknown }
        return view.hasEnded ? .ended : .running
    }

    /// Counts an authenticated request that sends no task against the rate, and throws if it exceeds the rate.
    func admitRequest(by client: GatewayClient) async throws {
        guard client.limits.rate != nil else { return }
        let limits = client.limits.argument
        try await count(with: GatewayScripts.countRequest, limits: limits, for: client, whenFull: .force)
    }

    /// Counts a durable process against the quota. Its request has been counted against the rate already.
    func countStart(by client: GatewayClient) async throws {
        guard let quota = client.limits.quota else { return }
        let limits = ClientLimits.scriptArgument(quota: quota)
        try await count(with: GatewayScripts.countProcess, limits: limits, for: client, whenFull: .reject)
    }

    /// Undoes `countStart(by:)` for a process that was not started. A failure only costs the client one unit of quota.
    func refundStart(by client: GatewayClient) async {
        guard client.limits.quota != nil else { return }
        _ = try? await context.redis.evaluate(GatewayScripts.refundProcess, keys: [context.prefix(of: client.name)])
    }

    /// Runs a script that counts usage, and throws if it replies with the exceeded limit and the time until a retry.
    private func count(
        with script: RedisScript,
        limits: String,
        for client: GatewayClient,
        whenFull: FullServer.Policy
    ) async throws {
        let reply = try await context.redis.evaluate(
            script,
            keys: [context.prefix(of: client.name)],
            arguments: [limits],
            whenFull: whenFull
        )
        guard let denial = reply.array, let reason = denial.first?.text else { return }
        let retryAfter = Duration.milliseconds(denial.last?.integer ?? 1000)
        throw ExceededLimit(reason: reason).problem(for: client, retryAfter: retryAfter)
    }
}
