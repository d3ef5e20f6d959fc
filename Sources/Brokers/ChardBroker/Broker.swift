import ChardIO
import Logging

/// A message broker. Everything above this layer reaches its broker only through this contract.
///
/// Messages keep Celery's model on every broker: a body, AMQP's basic properties, an exchange and a routing key.
/// `BrokerConformanceTests` runs on every implementation.
package protocol Broker: Sendable {
    var capabilities: BrokerCapabilities { get }

    /// Makes a connection that any Swift task can use. It connects on its first call.
    ///
    /// - Parameter name: What the broker's tools show for the connection.
    func client(name: String, logger: Logger) -> any BrokerClient

    /// Makes a connection that receives messages on one thread. Call this method on that thread.
    ///
    /// - Parameter waker: Wakes the thread.
    func session(name: String, logger: Logger, waker: Waker) -> any BrokerSession

    /// How much of a delay a message spends in the broker before a worker sees it again. Zero if the delay is too
    /// short.
    func wait(for delay: Duration) -> Duration
}

extension Broker {
    /// A client that logs nothing, for callers that report its errors themselves.
    package func silentClient(name: String) -> any BrokerClient {
        client(name: name, logger: Logger(label: name) { _ in SwiftLogNoOpLogHandler() })
    }
}
