import ChardAMQP
import ChardRedis
@testable import ChardSettings
import Foundation
import Testing

import ChardClient

/// The servers that the test run was given.
package enum ServersUnderTest {
    package static let redis = ProcessInfo.processInfo.environment["CHARD_TEST_REDIS_URL"]
    package static let broker = ProcessInfo.processInfo.environment["CHARD_TEST_BROKER_URL"]
    package static let noRedis: Comment = "CHARD_TEST_REDIS_URL is not set; `make test` starts a Redis and sets it"
    package static let reason: Comment = "CHARD_TEST_BROKER_URL or CHARD_TEST_REDIS_URL is not set; `make test` sets both"

    /// A configuration with one queue of its own, named as `queue`.
    package static func configuration(queue: QueueSettings) throws -> WorkerConfiguration {
        var configuration = WorkerConfiguration()
        configuration.broker.urls = [try BrokerURL(try #require(broker))]
        configuration.resultBackend.url = try RedisURL(try #require(redis))
        configuration.resultBackend.expires = .seconds(60)
        configuration.catalogue = QueueCatalogue(queues: [queue], defaultQueue: queue)
        configuration.consumedQueues = [queue]
        configuration.worker.hostname = "celery@\(queue.name)"
        return configuration
    }

    /// A name that no other test uses.
    package static func name() -> String { "chard-test-\(UUID().uuidString)" }
}
