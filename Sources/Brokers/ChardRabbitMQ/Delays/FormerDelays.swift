import CeleryProtocol
import ChardAMQP
import Logging
import Synchronization

/// The delay queues of earlier versions. `chard.delay.<n>` loses messages that expire while their target is down, and
/// `chard.delay.quorum.<n>` is blocked by a missing target.
///
/// Their messages are forwarded to their targets, and a worker delays them again if they are early. The queues are
/// kept, because an older worker may still be running.
package enum FormerDelays {
    /// The name of an exchange that is declared once the former queues have been emptied.
    package static let mark = "chard.delay.level"
    private static let maxBatchCount = 100
    private static let maxBatchBytes = 8 << 20

    package static var queues: [String] {
        DelayQueue.levels.flatMap {
            ["chard.delay.\(DelayQueue.suffix($0))", "chard.delay.quorum.\(DelayQueue.suffix($0))"]
        }
    }

    /// Whether a queue is still bound to the exchange of its name. An exchange that is left over is deleted.
    ///
    /// RabbitMQ logs an error for each passive declaration of a missing queue, but none for deleting a missing
    /// exchange.
    static func exists(_ queue: String, _ connection: AMQPConnection, channel: UInt16) throws(AMQPError) -> Bool {
        do throws(AMQPError) {
            try connection.deleteExchange(queue, ifUnused: true, channel: channel)
            return false
        } catch  where error.code == .channelClosed(406) {
            // The exchange is still in use.
            return true
        }
    }

    /// Forwards a batch of a queue's messages, and returns their number.
    ///
    /// - Parameter channel: The caller closes it, which requeues unacknowledged messages.
    package static func move(_ queue: String, _ connection: AMQPConnection, channel: UInt16) throws(AMQPError) -> Int {
        _ = try connection.declareQueue(queue, passive: true, channel: channel)
        var messages: [BrokerMessage] = []
        var targets: Set<String> = []
        var lastTag: UInt64 = 0
        var size = 0
        while messages.count < maxBatchCount, size < maxBatchBytes,
            let (taken, _) = try connection.get(queue, channel: channel),
            let delivery = taken.deliveries.first
        {
            let target = String(decoding: taken.bytes[delivery.routingKey], as: UTF8.self)
            messages.append(
                BrokerMessage(
                    exchange: "",
                    routingKey: DelayGate(target: target).name,
                    properties: forwardedProperties(taken.bytes[delivery.properties]),
                    body: Array(taken.bytes[delivery.body])
                )
            )
            if targets.insert(target).inserted { try declareGate(for: target, on: connection, channel: channel + 1) }
            lastTag = delivery.deliveryTag
            size += delivery.body.count
        }
        guard !messages.isEmpty else { return 0 }

        try connection.selectConfirms(channel: channel)
        let (returned, rejected) = try connection.publish(messages, after: 0, timeout: .seconds(20), channel: channel)
        guard rejected.isEmpty else {
            throw AMQPError(.nacked, attempt: "moving \(queue)", reason: "the broker rejected a message")
        }
        if let message = returned.first {
            throw AMQPError(.unroutable, attempt: "moving \(queue)", reason: "no queue \(message.routingKey)")
        }

        connection.acknowledge(lastTag, multiple: true, channel: channel)
        try connection.flushAcknowledgements()
        return messages.count
    }

    private static func declareGate(
        for target: String,
        on connection: AMQPConnection,
        channel: UInt16
    ) throws(AMQPError) {
        try connection.openChannel(channel)
        defer { connection.closeChannel(channel) }
        try connection.ensure(DelayGate(target: target), channel: channel)
    }

    private static func forwardedProperties(_ bytes: ArraySlice<UInt8>) -> [UInt8] {
        (try? BasicProperties(decoding: Array(bytes)).forTheSameQueue.encoded()) ?? Array(bytes)
    }
}
