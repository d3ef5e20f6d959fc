import CeleryWorker
import ChardRedis
import ChardServices

/// Reads unfinished tasks before their results can expire. A result that expired unseen would look like a queued task.
///
/// It does nothing unless results expire before `gateway.retention`. Each client has a sorted set `unfinished` of task
/// IDs, whose scores are the times of their next checks.
struct ExpiryWatch: Sendable {
    private static let batchSize = 200
    /// A task is checked this often within the lifetime of a result.
    private static let checksPerLifetime = 4
    private static let minCheckInterval = Duration.milliseconds(100)
    /// The longest pause between two searches for checks that are due.
    private static let maxPause = Duration.seconds(5)

    let context: GatewayContext
    /// The shortest time for which a result is kept, if it is known.
    let resultLifetime: @Sendable () -> Duration?

    /// The time between two checks of a task, or nil if results outlast the retention.
    private var interval: Duration? {
        guard let lifetime = resultLifetime(), lifetime < context.settings.retention else { return nil }
        return max(lifetime / Self.checksPerLifetime, Self.minCheckInterval)
    }

    /// Schedules the first check of new tasks.
    func add(_ entries: [(id: String, lifetime: Duration)], of client: String) async throws {
        guard let interval else { return }
        var arguments: [any RedisArgument] = [interval.milliseconds]
        for entry in entries {
            let delay = entry.lifetime - context.settings.retention
            arguments += [entry.id, delay.milliseconds, entry.lifetime.milliseconds] as [any RedisArgument]
        }
        _ = try await context.redis.evaluate(
            GatewayScripts.scheduleExpiryChecks,
            keys: [key(client)],
            arguments: arguments
        )
    }

    func run(in gateway: Gateway) async {
        await BackgroundLoop("reading results before they expire", every: .seconds(1), for: context.celery) { _ in
            guard let interval else { return nil }
            var hasMore = false
            for client in context.settings.clientNames {
                if try await check(client, every: interval, in: gateway) { hasMore = true }
            }
            return hasMore ? .zero : min(interval, Self.maxPause)
        }.run()
    }

    /// Reads the client's tasks whose check is due.
    ///
    /// - Returns: Whether more tasks may be due.
    private func check(_ client: String, every interval: Duration, in gateway: Gateway) async throws -> Bool {
        let arguments = [interval.milliseconds, Self.batchSize]
        let reply = try await context.redis.evaluate(
            GatewayScripts.claimExpiryChecks,
            keys: [key(client)],
            arguments: arguments
        )
        let ids = (reply.array ?? []).compactMap(\.text)

        // Reading a task stores its final state in the ledger.
        let views = try await gateway.tasks.views(of: ids, client: client)
        let finishedIDs = zip(ids, views).compactMap { id, view -> String? in
            // A task without a view is forgotten, and needs no further check either.
            guard let view else { return id }
            return view.hasEnded ? id : nil
        }
        if !finishedIDs.isEmpty {
            _ = try await context.redis.send(RedisCommand("ZREM", key: key(client), arguments: finishedIDs))
        }
        return ids.count == Self.batchSize
    }

    private func key(_ client: String) -> String { context.prefix(of: client) + "unfinished" }
}
