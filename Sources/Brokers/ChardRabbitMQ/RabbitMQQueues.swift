import ChardAMQP

/// The `QueueAccess` of RabbitMQ.
///
/// Operations run on one channel. While that channel holds messages, those that could close it use the next channel
/// number.
final class RabbitMQQueues: QueueAccess {
    enum State {
        case closed
        case idle
        /// The channel has taken or published messages. `published` is nil until confirms are selected.
        case busy(published: UInt64?)
    }

    private static let purgeBatchCount = 100
    /// Roughly how many bytes one call of `take` may return.
    private static let maxTakenBytes = 16 << 20

    private let connection: AMQPConnection
    private let channel: UInt16
    private(set) var state: State

    init(_ connection: AMQPConnection, channel: UInt16, state: State = .idle) {
        self.connection = connection
        self.channel = channel
        self.state = state
    }

    var brokerVersion: String { connection.brokerVersion }

    func declare(_ queue: QueueSettings) throws(BrokerError) {
        try call { (channel) throws(BrokerError) in try connection.declare(queue, channel: channel) }
    }

    func declare(_ name: String, like queue: QueueSettings?) throws(BrokerError) {
        try call { (channel) throws(BrokerError) in
            _ = try connection.ensureQueue(name, arguments: queue?.holdingArguments ?? [:], channel: channel)
        }
    }

    func declare(_ name: String, expiringAfter expiry: Duration) throws(BrokerError) -> QueueStatus {
        let arguments = ["x-expires": QueueArgument.long(Int64(expiry / .milliseconds(1)))]
        return try call { (channel) throws(BrokerError) in
            QueueStatus(try connection.declareQueue(name, arguments: arguments, channel: channel))
        }
    }

    func declare(_ exchange: Exchange) throws(BrokerError) {
        try call { (channel) throws(BrokerError) in try connection.declare(exchange, channel: channel) }
    }

    func status(of queue: String) throws(BrokerError) -> QueueStatus {
        try call { (channel) throws(BrokerError) in
            QueueStatus(try connection.declareQueue(queue, passive: true, channel: channel))
        }
    }

    func purge(_ queue: String) throws(BrokerError) -> Int {
        try call { (channel) throws(BrokerError) in try connection.purgeQueue(queue, channel: channel) }
    }

    func delete(_ queue: String) throws(BrokerError) {
        try call { (channel) throws(BrokerError) in try connection.deleteQueue(queue, channel: channel) }
    }

    func delayedCount() throws(BrokerError) -> Int {
        var count = 0
        for queue in DelayQueue.all { count += try statusIfExists(of: queue.name)?.messages ?? 0 }
        return count
    }

    /// All queues share the delay queues, so this takes every delayed message. Those of other queues return to their
    /// positions, and keep their remaining delay.
    func purgeDelayed(of queue: QueueSettings) throws(BrokerError) -> Int {
        let gate = DelayGate(target: queue.name).name
        let celeryKeys = Set([queue.routingKey, queue.name])
        func isForQueue(_ message: DeliveryBatch) -> Bool {
            let key = String(decoding: message.bytes[message.deliveries[0].routingKey], as: UTF8.self)
            if key == gate { return true }
            guard let target = NativeDelayedDelivery.target(ofKey: key) else { return false }
            return celeryKeys.contains(target)
        }

        var count = 0
        for level in DelayQueue.all.map(\.name) + NativeDelayedDelivery.queueNames {
            // Only the queue's existence is checked: its count may lack the messages that the last purge requeued.
            guard try statusIfExists(of: level) != nil else { continue }
            defer { returnDelayed() }
            while case let taken = try take(Self.purgeBatchCount, from: level), !taken.isEmpty {
                let matching = taken.filter(isForQueue)
                try acknowledge(matching.map { $0.deliveries[0].deliveryTag })
                count += matching.count
            }
        }
        return count
    }

    private func statusIfExists(of queue: String) throws(BrokerError) -> QueueStatus? {
        do {
            return try status(of: queue)
        } catch {
            guard error.kind == .notFound else { throw error }
            return nil
        }
    }

    /// RabbitMQ 4 marks the messages of a closed channel as redelivered, also in their later queues. RabbitMQ 3 puts
    /// rejected ones at the back, where they would be late.
    func returnDelayed() {
        guard case .busy = state else { return }
        if let version = RabbitMQVersion(brokerVersion), version.marksDeadLettersAsRedelivered {
            // Tag 0 means all. If this fails, the connection is lost, which returns them too.
            try? connection.nack(0, multiple: true, requeue: true, channel: channel)
        }
        connection.closeChannel(channel)
        state = .closed
    }

    func ping() throws(BrokerError) {
        try call { (channel) throws(BrokerError) in
            try connection.declareExchange("amq.direct", passive: true, channel: channel)
        }
    }

    /// Removes a binding that does not exist, which the broker does not log.
    func checkPermission(toBind queue: String, to exchange: String) throws(BrokerError) {
        do {
            try call { (channel) throws(BrokerError) in
                try connection.unbindQueue(
                    queue,
                    exchange: exchange,
                    routingKey: "chard monitor check",
                    channel: channel
                )
            }
        } catch {
            guard error.closesChannel, error.kind != .denied else { throw error }
        }
    }

    func take(from queue: String) throws(BrokerError) -> DeliveryBatch? { try takeFirst(from: queue)?.batch }

    private func takeFirst(from queue: String) throws(BrokerError) -> (batch: DeliveryBatch, remaining: Int)? {
        try onOwnChannel { () throws(BrokerError) in
            if case .idle = state { state = .busy(published: nil) }
            return try connection.get(queue, channel: channel)
        }
    }

    func take(_ count: Int, from queue: String) throws(BrokerError) -> [DeliveryBatch] {
        // The first message shows how many remain, and how many of that size fit into memory.
        guard let (batch, remaining) = try takeFirst(from: queue) else { return [] }
        let furtherCount = min(count - 1, remaining, Self.maxTakenBytes / max(1, batch.bytes.count))
        let further = try onOwnChannel { () throws(BrokerError) in
            try connection.get(furtherCount, from: queue, channel: channel)
        }
        return [batch] + further
    }

    func publish(_ messages: [BrokerMessage], timeout: Duration) throws(BrokerError) -> [Int: BrokerError] {
        guard !messages.isEmpty else { return [:] }
        var published: UInt64 = 0
        let (returned, rejected) = try onOwnChannel { () throws(BrokerError) in
            if case .busy(let count?) = state {
                published = count
            } else {
                try connection.selectConfirms(channel: channel)
            }
            state = .busy(published: published + UInt64(messages.count))
            return try connection.publish(messages, after: published, timeout: timeout, channel: channel)
        }

        let unroutableKeys = Set(returned.map(\.routingKey))
        var failures: [Int: BrokerError] = [:]
        for (index, key) in messages.map(\.routingKey).enumerated() {
            if unroutableKeys.contains(key) {
                failures[index] = .unroutable(to: key)
            } else if rejected.contains(published + UInt64(index) + 1) {
                failures[index] = .rejected(by: key)
            }
        }
        return failures
    }

    func acknowledge(_ tags: [UInt64]) throws(BrokerError) {
        for tag in tags { connection.acknowledge(tag, multiple: false, channel: channel) }
        try connection.flushAcknowledgements()
    }

    /// Runs an operation that the broker may reject by closing its channel.
    ///
    /// While the main channel is busy, the operation gets another channel, because closing the main one would requeue
    /// the messages that were taken.
    private func call<Value>(_ body: (_ channel: UInt16) throws(BrokerError) -> Value) throws(BrokerError) -> Value {
        guard case .busy = state else { return try onOwnChannel { () throws(BrokerError) in try body(channel) } }
        try connection.openChannel(channel + 1)
        defer { connection.closeChannel(channel + 1) }
        return try body(channel + 1)
    }

    /// Runs `body` on the main channel, which is reopened first if it was closed.
    private func onOwnChannel<Value>(_ body: () throws(BrokerError) -> Value) throws(BrokerError) -> Value {
        if case .closed = state {
            try connection.openChannel(channel)
            state = .idle
        }
        do {
            return try body()
        } catch {
            if error.closesChannel { state = .closed }
            throw error
        }
    }
}

extension QueueStatus {
    init(_ status: AMQPQueueStatus) { self.init(messages: status.messages, consumers: status.consumers) }
}

extension QueueSettings {
    /// The arguments for a holding queue, which keeps this queue's messages temporarily and is equally durable.
    fileprivate var holdingArguments: [String: QueueArgument] {
        // RabbitMQ applies the timeout of the queue that has delivered a message.
        var holding = arguments.filter { $0.key == "x-consumer-timeout" }
        if kind == .quorum || replication == .mirrored {
            holding["x-queue-type"] = .string("quorum")
        } else {
            holding["x-max-priority"] = maxPriority.map { .integer(Int32(clamping: $0)) }
        }
        return holding
    }
}

extension AMQPConnection {
    func declare(_ exchange: Exchange, channel: UInt16) throws(BrokerError) {
        let name = exchange.name
        let type = exchange.type
        let durable = exchange.isDurable
        let autoDelete = exchange.isAutoDeleted
        let arguments = exchange.arguments
        if exchange.acceptsExisting {
            try ensureExchange(
                name,
                type: type,
                durable: durable,
                autoDelete: autoDelete,
                arguments: arguments,
                channel: channel
            )
        } else {
            try declareExchange(
                name,
                type: type,
                durable: durable,
                autoDelete: autoDelete,
                arguments: arguments,
                channel: channel
            )
        }
    }
}
