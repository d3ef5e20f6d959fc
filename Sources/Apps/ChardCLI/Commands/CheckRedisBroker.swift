import CeleryWorker
import ChardAdmin
import ChardRedis

/// The part of `chard check` for a Redis broker.
enum CheckRedisBroker {
    typealias Finding = SettingsCheck.Finding

    /// Checks that every broker URL is usable. The queues are read only through the first.
    static func findings(_ configuration: WorkerConfiguration) async -> [Finding] {
        var findings: [Finding] = []
        for url in configuration.broker.urls {
            guard let server = url.redis else { continue }
            do {
                try await check(url, server: server, configuration: configuration, findings: &findings)
            } catch {
                let failure: any Error = (error as? RedisError)?.ofBroker(at: server) ?? error
                findings.append(Finding(.problem, "broker", "\(failure)"))
            }
        }
        return findings
    }

    /// Adds the findings for one server. Those that were added before an error are kept.
    private static func check(
        _ url: BrokerURL,
        server: RedisURL,
        configuration: WorkerConfiguration,
        findings: inout [Finding]
    ) async throws {
        var serverConfiguration = configuration
        serverConfiguration.broker.urls = [url]

        let facts = try await RedisBrokerFacts(server, serverConfiguration)
        let obstacles = SettingsCheck.obstacles(facts, url: server, keyPrefix: configuration.broker.redis.keyPrefix)
        findings += obstacles
        guard obstacles.isEmpty else { return }

        let broker = try await serverConfiguration.connectToBroker(name: "chard check")
        defer { broker.stop() }
        findings += SettingsCheck.redisBroker(facts, url: server)
        if url == configuration.broker.urls.first {
            findings += try await queueFindings(serverConfiguration, broker: broker, facts: facts)
        }
    }

    private static func queueFindings(
        _ configuration: WorkerConfiguration,
        broker: any BrokerClient,
        facts: RedisBrokerFacts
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

        let defaultQueue = configuration.catalogue.defaultQueue
        // The user may have no permission for a queue that is not in the settings.
        if configuration.catalogue[defaultQueue.name] == nil,
            let status = try? await broker.status(of: defaultQueue.name),
            status.messages > 0, status.consumers == 0
        {
            findings += SettingsCheck.redisQueue(defaultQueue, status: status, dead: nil)
        }
        return findings
    }
}
