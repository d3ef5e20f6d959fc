import ChardAMQP
import ChardIO
import Logging
import Synchronization

/// The broker contract on RabbitMQ.
package final class RabbitMQBroker: Broker {
    let configuration: WorkerConfiguration
    package let capabilities: BrokerCapabilities = [
        .deadLetterExchanges, .celeryConsumers, .declaredQueues, .quorumQueues, .heartbeats,
    ]

    /// Set once a consumer could not start on the ``SharedChannel``. Later connections then do not use that channel.
    let hasRefusedSharing = Atomic(false)
    /// The monotonic time in nanoseconds before which no consumer is started on a delay gate, after one has failed.
    let gateConsumersResumeAt = Atomic<Int64>(.min)

    package init(_ configuration: WorkerConfiguration) { self.configuration = configuration }

    /// Whether the worker's queues can share one prefetch limit.
    ///
    /// Quorum queues have no shared limit. Under a shared limit, RabbitMQ would also ignore the queues' priorities.
    var mayShareChannel: Bool {
        let queues = configuration.consumedQueues.filter { $0.broadcast == nil && !$0.isForStartup }
        return queues.count > 1 && !hasRefusedSharing.load(ordering: .relaxed)
            && queues.allSatisfy { $0.kind != .quorum && $0.priority == queues[0].priority }
    }

    package func client(name: String, logger: Logger) -> any BrokerClient {
        RabbitMQClient(publisher(name: name, logger: logger), timeout: configuration.broker.publishTimeout)
    }

    package func session(name: String, logger: Logger, waker: Waker) -> any BrokerSession {
        let session = AMQPSession(
            urls: configuration.broker.urls,
            options: configuration.broker.amqpOptions(name: name),
            logger: logger
        )
        return RabbitMQSession(session, broker: self, logger: logger)
    }

    package func wait(for delay: Duration) -> Duration {
        DelayQueue.level(endingBefore: delay).map { .milliseconds(DelayQueue.milliseconds($0)) } ?? .zero
    }

    func publisher(name: String, logger: Logger) -> AMQPPublisher {
        var options = configuration.broker.amqpOptions(name: name)
        // Without Redis, workers share no claims on tokens. So a slow broker is awaited while it sends heartbeats.
        if configuration.resultBackend.url == nil, configuration.broker.urls.count == 1, options.heartbeat > 0 {
            options.confirmPatience = .seconds(3600)
        }
        return AMQPPublisher(urls: configuration.broker.urls, options: options, logger: logger) {
            TaskMessage.markedAsRepeat($0)
        }
    }
}
