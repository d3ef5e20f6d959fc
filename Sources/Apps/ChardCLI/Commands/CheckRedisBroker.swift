import CeleryWorker
import ChardAdmin
import ChardRedis

/// The part of `chard check` for a Redis broker.
enum CheckRedisBroker {
    typealias Finding = SettingsCheck.Finding

    /// Every URL must be usable. The queues are read through the first.
    static func findings(_ configuration: WorkerConfiguration) async -> [Finding] {
        var findings: [Finding] = []
        for url in configuration.broker.urls {
            guard let server = url.redis else { continue }
            var single = configuration
            single.broker.urls = [url]
            do {
                let facts = try await RedisBrokerFacts(server, single)
                let obstacles = SettingsCheck.obstacles(facts, url: server, keyPrefix: single.broker.redis.keyPrefix)
                findings += obstacles
                guard obstacles.isEmpty else { continue }
                let broker = try await single.connectToBroker(name: "chard check")
                defer { broker.stop() }
                findings += SettingsCheck.redisBroker(facts, url: server)
                if url == configuration.broker.urls.first { findings += try await queues(single, broker, facts) }
            } catch {
                let failure: any Error = (error as? RedisError)?.ofBroker(at: server) ?? error
                findings.append(Finding(.problem, "broker", "\(failure)"))
            }
        }
        return findings
    }

    private static func queues(
        _ configuration: WorkerConfiguration,
        _ broker: any BrokerClient,
        _ facts: RedisBrokerFacts
    ) async throws -> [Finding] {
        var findings: [Finding] = []
        var partitions: [(queue: QueueSettings, status: QueueStatus?, dead: QueueStatus?)] = []
        for queue in configuration.catalogue.allQueues where !facts.isUnusable(queue.name) {
            let status = try await broker.status(of: queue.name)
            let dead = queue.deadLetter ? try await broker.status(of: queue.deadLetterQueue) : nil
            if queue.partition == nil {
                findings += SettingsCheck.redisQueue(queue, status: status, dead: dead)
            } else {
                partitions.append((queue, status, dead))
            }
        }
        // Only Chard consumes partitions, so their consumers are known.
        findings += SettingsCheck.partitions(partitions)
        let fallback = configuration.catalogue.defaultQueue
        // The user may have no permission for a queue that is not in the settings.
        if configuration.catalogue[fallback.name] == nil, let status = try? await broker.status(of: fallback.name),
            status.messages > 0, status.consumers == 0
        {
            findings += SettingsCheck.redisQueue(fallback, status: status, dead: nil)
        }
        return findings
    }
}
