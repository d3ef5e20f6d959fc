import CeleryProtocol
import ChardAMQP
import Logging

/// Declares a worker's queues and exchanges, on other channels than those of its consumers.
final class WorkerTopology: Sendable {
    let broker: RabbitMQBroker
    let logger: Logger
    private let nativeDelayedDelivery: NativeDelayedDelivery

    // The channels on which declarations run.
    private static let queueChannel: UInt16 = 2
    private static let delayChannel: UInt16 = 3
    private static let partitionChannel: UInt16 = 6

    private var configuration: WorkerConfiguration { broker.configuration }

    init(_ broker: RabbitMQBroker, logger: Logger) {
        self.broker = broker
        self.logger = logger
        nativeDelayedDelivery = NativeDelayedDelivery(broker.configuration.worker.nativeDelayedDelivery, logger: logger)
    }

    /// Declares what all queues need. Call it before declaring any of them.
    func prepare(_ worker: ConsumerSetup, on connection: AMQPConnection) throws(AMQPError) {
        try prepareDelays(worker, on: connection)
        try declareMissing(worker.partitions, on: connection)
    }

    /// Declares what one queue needs, on a channel of its own.
    func declare(_ queue: QueueSettings, on connection: AMQPConnection) throws(AMQPError) {
        let channel = Self.queueChannel
        try connection.openChannel(channel)
        defer { connection.closeChannel(channel) }

        try connection.declare(queue, channel: channel)
        if let shared = queue.broadcast, try connection.hasForgottenQueue(shared, channel: channel) {
            logger.warning(
                """
                queue \(shared) receives a copy of every task but has no consumer, because each worker has its own \
                broadcast queue; delete it
                """
            )
        }
        if queue.partition != nil { try checkPartition(queue, on: connection, channel: channel) }
        try nativeDelayedDelivery.bind(queue, on: connection, channel: channel)
    }

    /// Declares Celery's and Chard's delay queues for the worker's quorum queues, before a message needs them.
    private func prepareDelays(_ worker: ConsumerSetup, on connection: AMQPConnection) throws(AMQPError) {
        let channel = Self.delayChannel
        try connection.openChannel(channel)
        defer { connection.closeChannel(channel) }

        try nativeDelayedDelivery.prepare(
            hasQuorumQueue: configuration.consumedQueues.contains { $0.kind == .quorum },
            on: connection,
            channel: channel
        )
        do throws(AMQPError) {
            try declareDelaysAhead(on: connection, channel: channel)
            try moveFormerDelays(worker, unlessDone: connection, channel: channel)
        } catch  where !error.endsConnection {
            // Delayed tasks then wait in memory, as under Celery.
            worker.report("declaring the delay queues", error)
        }
    }

    private func declareDelaysAhead(on connection: AMQPConnection, channel: UInt16) throws(AMQPError) {
        let ahead = DelaysAhead(of: configuration.consumedQueues, RabbitMQVersion(connection.brokerVersion))
        // The longest delay is never used alone, so if its queue exists, all do.
        if let longest = ahead.levels.last, try !connection.hasQueue(longest.name, channel: channel) {
            for delay in ahead.levels { try connection.make(delay, channel: channel) }
        }
        for gate in ahead.gates { try connection.ensure(gate, channel: channel) }
    }

    /// Declares the missing queues of all partitions, including those of other workers: RabbitMQ drops messages for a
    /// partition that has no queue.
    private func declareMissing(_ partitions: [QueueSettings], on connection: AMQPConnection) throws(AMQPError) {
        guard !partitions.isEmpty else { return }
        let channel = Self.partitionChannel
        try connection.openChannel(channel)
        defer { connection.closeChannel(channel) }

        for queue in partitions {
            do throws(AMQPError) {
                _ = try connection.declareQueue(queue.name, passive: true, channel: channel)
            } catch  where error.code == .channelClosed(404) {
                try connection.openChannel(channel)
                try connection.declare(queue, channel: channel)
            }
        }
    }

    /// Warns if a partition's queue exists with other arguments, which only a full declaration reveals. The order of
    /// its messages may then depend on the workers' coordination alone.
    private func checkPartition(
        _ queue: QueueSettings,
        on connection: AMQPConnection,
        channel: UInt16
    ) throws(AMQPError) {
        do throws(AMQPError) {
            _ = try connection.declareQueue(queue.name, arguments: queue.declarationArguments, channel: channel)
        } catch  where error.code == .channelClosed(406) {
            logger.warning(
                """
                \(error); using the existing queue. To recreate it with the configured arguments, delete it while it \
                is empty
                """
            )
            try connection.openChannel(channel)
        }
    }
}
