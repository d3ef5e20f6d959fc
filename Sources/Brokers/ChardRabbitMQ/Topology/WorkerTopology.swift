import CeleryProtocol
import ChardAMQP
import Logging
import Synchronization

/// Declares what a worker needs at the broker, on channels of its own, beside those that it consumes from.
final class WorkerTopology: WorkerPart {
    let site: WorkerSite
    let broker: BrokerSide
    private let troubles: Troubles
    /// Nil when it consumes none.
    private let partitions: PartitionSettings?
    private let nativeDelayedDelivery: NativeDelayedDelivery

    init(_ site: WorkerSite, _ broker: BrokerSide, _ troubles: Troubles, partitions: PartitionSettings?) {
        self.site = site
        self.broker = broker
        self.troubles = troubles
        self.partitions = partitions
        nativeDelayedDelivery = NativeDelayedDelivery(
            site.configuration.worker.nativeDelayedDelivery,
            logger: site.logger
        )
    }

    /// Makes what all queues need, before any of them is declared.
    func prepare(on connection: AMQPConnection) throws(AMQPError) {
        try prepareDelays(on: connection)
        try declareMissingPartitions(on: connection)
    }

    /// Declares what one queue needs, on a channel of its own.
    func declare(_ queue: QueueSettings, on connection: AMQPConnection) throws(AMQPError) {
        let channel: UInt16 = 2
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

    /// Makes sure that a queue is there, on a channel of its own.
    func ensure(_ queue: String, _ arguments: [String: AMQPArgument], on connection: AMQPConnection) throws(AMQPError) {
        let channel: UInt16 = 2
        try connection.openChannel(channel)
        defer { connection.closeChannel(channel) }
        try connection.ensureQueue(queue, arguments: arguments, channel: channel)
    }

    /// Declares the queues in which messages of quorum queues wait, Celery's and Chard's own, before they are needed.
    private func prepareDelays(on connection: AMQPConnection) throws(AMQPError) {
        let channel: UInt16 = 4
        try connection.openChannel(channel)
        defer { connection.closeChannel(channel) }
        try nativeDelayedDelivery.prepare(
            hasQuorumQueue: configuration.consumedQueues.contains { $0.kind == .quorum },
            on: connection,
            channel: channel
        )
        do throws(AMQPError) {
            try declareDelaysAhead(on: connection, channel: channel)
            try moveFormerDelays(unlessDone: connection, channel: channel)
        } catch  where !error.endsConnection {
            // Tasks for later are kept here then, as Celery does.
            troubles.note("declaring the delay queues", error, isBypassed: true)
        }
    }

    private func declareDelaysAhead(on connection: AMQPConnection, channel: UInt16) throws(AMQPError) {
        let ahead = DelaysAhead(of: configuration.consumedQueues, RabbitMQVersion(connection.brokerVersion))
        // Nobody waits for twelve days and nothing else: where that queue is, all are.
        if let longest = ahead.levels.last, try connection.ensure(longest, channel: channel) {
            for delay in ahead.levels.dropLast() { try connection.ensure(delay, channel: channel) }
        }
        for gate in ahead.gates { try connection.ensure(gate, channel: channel) }
    }

    /// Makes the queues of all partitions that are not there, also those that others will own: RabbitMQ drops what a
    /// client publishes to a partition that has no queue.
    private func declareMissingPartitions(on connection: AMQPConnection) throws(AMQPError) {
        guard let partitions else { return }
        let channel: UInt16 = 5
        try connection.openChannel(channel)
        defer { connection.closeChannel(channel) }
        for queue in partitions.queues {
            do throws(AMQPError) {
                _ = try connection.declareQueue(queue.name, passive: true, channel: channel)
            } catch  where error.code == .channelClosed(404) {
                try connection.openChannel(channel)
                try connection.declare(queue, channel: channel)
            }
        }
    }

    /// Says so when the queue of a partition exists with other arguments, which only a declaration in full can tell: the
    /// order of its messages may then depend on the workers' agreement alone.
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
