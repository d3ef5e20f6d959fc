import CeleryProtocol
import ChardAMQP

/// Publishes to RabbitMQ.
struct BrokerPublisher: TaskPublisher {
    let celery: Celery

    func publish(_ messages: [AMQPMessage], timeout: Duration?) async throws(AMQPError) {
        var publishing = Publishing(by: celery, timeout: timeout)
        try await publishing.add(messages)
        try await publishing.finish()
    }

    func publish(parts: Int, timeout: Duration?, _ part: (Int) throws -> [AMQPMessage]) async throws {
        var publishing = Publishing(by: celery, timeout: timeout)
        for index in 0..<parts { try await publishing.add(part(index)) }
        try await publishing.finish()
    }

    func publish(_ message: AMQPMessage, delay: Duration, isFine: Bool) async throws(AMQPError) {
        try await celery.publishThroughDelayQueue(message, delay: delay, isFine: isFine)
    }

    func announce(_ drafts: [TaskMessage.Draft], queues: [String]) async {
        await celery.publishSentEvents(drafts, queues: queues)
    }

    func depth(of queue: String) async throws(AMQPError) -> Int {
        do throws(AMQPError) {
            return try await celery.publisher.perform { (connection, channel) throws(AMQPError) in
                try connection.declareQueue(queue, passive: true, channel: channel).messages
            }
        } catch  where error.code == .channelClosed(404) {
            return 0
        }
    }
}
