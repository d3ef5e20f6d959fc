import ChardIO
import ChardRedis
import Logging

/// The broker contract on Redis and Valkey, in the format of kombu's Redis transport.
///
/// A message is always in its queue's list or in Celery's hash `unacked`. A connection that takes messages has a lease,
/// and others return its messages when the lease ends. `docs/reference/stored-data.md` lists the keys.
///
/// Celery's workers need a quiet moment to requeue their tasks at shutdown. Busy workers notice that through INFO, and
/// then pause for 25 ms in every 100 ms.
package final class RedisBroker: Broker {
    let configuration: WorkerConfiguration
    let urls: [BrokerURL]
    let keys: RedisKeys
    let scripts: RedisScripts
    package let capabilities: BrokerCapabilities = [.deduplication, .leases, .exactDelays]

    package init(_ configuration: WorkerConfiguration) {
        self.configuration = configuration
        urls = configuration.broker.urls
        keys = RedisKeys(configuration.broker.redis, database: urls.first?.redis?.database ?? 0)
        scripts = RedisScripts(keys)
    }

    package func client(name: String, logger: Logger) -> any BrokerClient {
        RedisBrokerClient(self, name: name, logger: logger)
    }

    package func session(name: String, logger: Logger, waker: Waker) -> any BrokerSession {
        RedisSession(RedisConnector(self, name: name, logger: logger), logger: logger, waker: waker)
    }

    package func wait(for delay: Duration) -> Duration { max(delay, .zero) }

    /// How often a lease is renewed.
    var renewal: Duration { min(keys.settings.lease / 5, .seconds(2)) }

    /// The step of the list that a message goes to. Dead letters and partitions keep the order of arrival.
    func step(of priority: UInt8, in queue: String) -> Int {
        let isOrdered = priority > 0 && (queue.hasSuffix(".dead") || isPartition(queue))
        return keys.step(of: isOrdered ? 0 : priority)
    }

    private func isPartition(_ queue: String) -> Bool {
        configuration.catalogue.partitions?.partition(named: queue) != nil
    }
}
