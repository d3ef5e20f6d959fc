package import CeleryProtocol
import ChardAMQP

/// Publishes task messages. Every method returns only when the broker has confirmed them (G1).
package protocol TaskPublisher: Sendable {
    func publish(_ messages: [AMQPMessage], timeout: Duration?) async throws(AMQPError)

    /// Publishes many messages without having all of them in memory.
    ///
    /// - Parameter part: Encodes the part with this index.
    func publish(parts: Int, timeout: Duration?, _ part: (Int) throws -> [AMQPMessage]) async throws

    /// The message reaches the queue named by its routing key after at most the delay. A worker that receives it early
    /// delays it again.
    ///
    /// - Parameter isFine: Whether delays of less than a second count.
    func publish(_ message: AMQPMessage, delay: Duration, isFine: Bool) async throws(AMQPError)

    /// Emits `task-sent` events. A failure is logged, not thrown.
    func announce(_ drafts: [TaskMessage.Draft], queues: [String]) async

    /// The number of messages that are ready in a queue; 0 if it does not exist.
    func depth(of queue: String) async throws(AMQPError) -> Int
}
