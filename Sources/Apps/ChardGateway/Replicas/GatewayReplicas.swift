import CeleryWorker
import ChardRedis
import ChardServices

/// The running replicas of the gateway, which report to Redis so that the monitor and `chard check` can find them.
package enum GatewayReplicas {
    /// The latest report of one replica.
    package struct Replica: Sendable {
        package let name: String
        /// The first failing health check, or nil if the replica is healthy.
        package let problem: String?
        /// Why the results of some tasks never arrive, with the fix.
        package let warning: String?
    }

    /// The replicas that have reported in the last 20 s. The list is empty if no Redis is configured.
    package static func all(_ celery: Celery) async throws -> [Replica] {
        guard let results = celery.store else { return [] }
        let key = results.commands.globalPrefix + "chard:gateway:replicas"
        let reports = try await results.client.evaluate(GatewayScripts.listReplicas, keys: [key]).array ?? []
        return reports.compactMap { reply in
            guard let json = reply.bytes, let report = try? JSONParser.parse(json) else { return nil }
            return Replica(
                name: report["name"]?.stringValue ?? "",
                problem: report["problem"]?.stringValue,
                warning: report["warning"]?.stringValue
            )
        }
    }

    /// Reports this replica's health until it is cancelled, and then removes the report.
    static func report(_ source: any HealthSource, of gateway: Gateway) async {
        let context = gateway.context
        let key = context.prefix + "replicas"
        let id = TaskID.make()
        let startupEnd = ContinuousClock.now + .seconds(5)
        await BackgroundLoop("reporting the gateway's health to Redis", every: .seconds(5), for: context.celery) { _ in
            let problem = await source.health().checks.lazy.compactMap(\.problem).first
            // In its first seconds, a replica may still be connecting.
            if problem != nil, ContinuousClock.now < startupEnd { return .milliseconds(250) }

            let report: CeleryValue = [
                "name": .string(source.name),
                "problem": problem.map(CeleryValue.string) ?? .null,
                "warning": gateway.tasks.warning.map(CeleryValue.string) ?? .null,
            ]
            _ = try await context.redis.evaluate(
                GatewayScripts.reportReplica,
                keys: [key],
                arguments: [id, JSONWriter.bytes(report)]
            )
            return nil
        }.run()

        // The removal needs a new task, because this one is cancelled by now.
        _ = await Task { try await context.redis.send(RedisCommand("HDEL", key: key, id)) }.result
    }
}

extension ProcessHealth.Check {
    fileprivate var problem: String? {
        switch verdict {
        case .fine, .impaired: nil
        case .failing(let reason), .hung(let reason): "\(name): \(reason)"
        }
    }
}
