import ChardAMQP
import ChardConfig
import Logging

extension AMQPPublisher {
    /// A separate connection for a check. It logs nothing, because the caller reports the outcome. The caller stops it.
    static func probe(_ configuration: WorkerConfiguration) -> AMQPPublisher {
        AMQPPublisher(
            urls: configuration.broker.urls,
            options: configuration.amqpOptions(name: "chard probe"),
            logger: Logger(label: "chard.probe") { _ in SwiftLogNoOpLogHandler() }
        )
    }
}
