import ChardAMQP
import ChardIO
import Logging

/// The broker contract on RabbitMQ.
package final class RabbitMQBroker: Broker {
    let configuration: WorkerConfiguration

    package init(_ configuration: WorkerConfiguration) { self.configuration = configuration }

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
        DelayQueue.level(of: delay).map { .seconds(1 << $0) } ?? .zero
    }

    func publisher(name: String, logger: Logger) -> AMQPPublisher {
        AMQPPublisher(
            urls: configuration.broker.urls,
            options: configuration.broker.amqpOptions(name: name),
            logger: logger
        ) {
            TaskMessage.markedAsRepeat($0)
        }
    }
}
