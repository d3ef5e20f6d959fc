import CeleryProtocol
import ChardAMQP
import Logging
import Synchronization

/// The queues in which versions before kept what waits for its time: `chard.delay.<n>` lose what expires while its target is
/// not up, and `chard.delay.quorum.<n>` stand still behind a target that is missing.
///
/// What waits there is sent on to where it belongs; a worker that gets it before its time puts it off again. The queues stay,
/// for a worker of such a version may still run.
enum FormerDelays {
    /// An exchange that is there once they were emptied.
    static let mark = "chard.delay.level"
    private static let batch = 100
    private static let batchBytes = 8 << 20

    static var queues: [String] {
        DelayQueue.levels.flatMap {
            ["chard.delay.\(DelayQueue.suffix($0))", "chard.delay.quorum.\(DelayQueue.suffix($0))"]
        }
    }

    /// Sends on what a queue holds, some of it; returns how much that was.
    ///
    /// - Parameter channel: Is closed by the caller; what was not acknowledged then goes back.
    static func move(_ queue: String, _ connection: AMQPConnection, channel: UInt16) throws(AMQPError) -> Int {
        _ = try connection.declareQueue(queue, passive: true, channel: channel)
        var messages: [AMQPMessage] = []
        var gates: Set<String> = []
        var tag: UInt64 = 0
        var size = 0
        while messages.count < batch, size < batchBytes, let (taken, _) = try connection.get(queue, channel: channel),
            let delivery = taken.deliveries.first
        {
            let target = String(decoding: taken.bytes[delivery.routingKey], as: UTF8.self)
            messages.append(
                AMQPMessage(
                    exchange: "",
                    routingKey: DelayGate(target: target).name,
                    properties: properties(taken.bytes[delivery.properties]),
                    body: Array(taken.bytes[delivery.body])
                )
            )
            if gates.insert(target).inserted { try gate(to: target, connection, channel: channel + 1) }
            (tag, size) = (delivery.deliveryTag, size + delivery.body.count)
        }
        guard !messages.isEmpty else { return 0 }
        try connection.selectConfirms(channel: channel)
        let returned = try connection.publish(messages, after: 0, timeout: .seconds(20), channel: channel)
        if let message = returned.first {
            throw AMQPError(.unroutable, attempt: "moving \(queue)", reason: "no queue \(message.routingKey)")
        }
        connection.acknowledge(tag, multiple: true, channel: channel)
        try connection.flushAcknowledgements()
        return messages.count
    }

    private static func gate(to target: String, _ connection: AMQPConnection, channel: UInt16) throws(AMQPError) {
        try connection.openChannel(channel)
        defer { connection.closeChannel(channel) }
        try connection.ensure(DelayGate(target: target), channel: channel)
    }

    private static func properties(_ bytes: ArraySlice<UInt8>) -> [UInt8] {
        (try? BasicProperties(decoding: Array(bytes)).forTheSameQueue.encoded()) ?? Array(bytes)
    }
}

extension WorkerTopology {
    /// Begins to move what waits in the former queues, once for each virtual host.
    func moveFormerDelays(unlessDone connection: AMQPConnection, channel: UInt16) throws(AMQPError) {
        do throws(AMQPError) {
            try connection.declareExchange(FormerDelays.mark, passive: true, channel: channel)
        } catch  where error.code == .channelClosed(404) {
            Task { await moveFormerDelays() }
        }
    }

    private func moveFormerDelays() async {
        let options = configuration.amqpOptions(name: "chard delays")
        let mover = AMQPPublisher(urls: configuration.broker.urls, options: options, logger: logger)
        defer { mover.stop() }
        do throws(AMQPError) {
            var count = 0
            for queue in FormerDelays.queues {
                var moved = 1
                while moved > 0, !broker.isDraining.load(ordering: .relaxed) {
                    moved = try await move(queue, mover)
                    count += moved
                }
            }
            guard !broker.isDraining.load(ordering: .relaxed) else { return }
            try await mover.perform { (connection, channel) throws(AMQPError) in
                _ = try connection.ensureExchange(FormerDelays.mark, channel: channel)
            }
            if count > 0 {
                logger.info("moved \(count) delayed tasks to the queues of this version, chard.delay.level.*")
            }
        } catch {
            logger.debug(
                "moving delayed tasks to the queues of this version: \(error); the next worker goes on with it"
            )
        }
    }

    private func move(_ queue: String, _ mover: AMQPPublisher) async throws(AMQPError) -> Int {
        do throws(AMQPError) {
            return try await mover.perform(timeout: .seconds(60)) { (connection, channel) throws(AMQPError) in
                try FormerDelays.move(queue, connection, channel: channel)
            }
        } catch  where error.code == .channelClosed(404) {
            return 0
        }
    }
}
