import CeleryProtocol
import ChardIO
import ChardRedis

/// Operations on queues. The messages that it takes are held under a lease of its own.
final class RedisQueues: QueueAccess {
    private let broker: RedisBroker
    /// Throws while a session is interrupted.
    let publisher: () throws(BrokerError) -> RedisPublisher
    /// Sends a call that may be repeated and has no result, now or after an interruption.
    private let write: (ScriptCall, _ attempt: String) throws(BrokerError) -> Void
    /// Nil until a message is taken.
    private(set) var lease: RedisLease?
    private var reader = KombuReader()

    init(
        _ broker: RedisBroker,
        publisher: @escaping () throws(BrokerError) -> RedisPublisher,
        write: @escaping (ScriptCall, String) throws(BrokerError) -> Void
    ) {
        self.broker = broker
        self.publisher = publisher
        self.write = write
    }

    convenience init(_ publisher: RedisPublisher) {
        func write(_ call: ScriptCall, _ attempt: String) throws(BrokerError) {
            _ = try publisher.link.call(call, attempt)
        }
        self.init(publisher.link.broker, publisher: { publisher }, write: write)
    }

    /// Such as `Redis 7.0.15` or `Valkey 8.1.1`. The version is missing if the user may not ask for it.
    var brokerVersion: String {
        let info = try? publisher().link.call(RedisCommand("INFO", "server"), "asking for the version")
        return info.flatMap { RedisServerState(info: $0).version } ?? "Redis"
    }

    // MARK: Declaring

    func declare(_ queue: QueueSettings) throws(BrokerError) {
        try broker.keys.checkName(of: queue.name)
        var limit = ""
        if queue.arguments["x-overflow"] == .string("reject-publish") {
            switch queue.arguments["x-max-length"] {
            case .integer(let most)?: limit = String(most)
            case .long(let most)?: limit = String(most)
            default: break
            }
        }
        var call = ScriptCall(broker.scripts.declareQueue, queue.name, limit)
        for binding in queue.redisBindings {
            try declare(Exchange(binding.exchange, type: binding.type, isDurable: true))
            guard binding.type != "fanout" else { continue }
            let member = KombuBinding(key: binding.routingKey, isTopic: binding.type == "topic", queue: queue.name)
            for set in [broker.keys.bindings, broker.keys.permanentBindings] {
                call.add(set(binding.exchange))
                call.add(member.member(separator: broker.keys.settings.separator))
            }
        }
        try write(call, "declaring queue \(queue.name)")
        if queue.deadLetter { try declare(queue.deadLetterQueue, like: nil) }
    }

    func declare(_ name: String, like queue: QueueSettings?) throws(BrokerError) {
        try write(ScriptCall(broker.scripts.declareQueue, name, "same"), "declaring queue \(name)")
    }

    func declare(_ name: String, expiringAfter expiry: Duration) throws(BrokerError) -> QueueStatus {
        QueueStatus(try call(broker.scripts.declareExpiringQueue, name, "declaring", Int(expiry / .milliseconds(1))))
    }

    func declare(_ exchange: Exchange) throws(BrokerError) {
        let attempt = "declaring exchange \(exchange.name)"
        guard ["direct", "topic", "fanout"].contains(exchange.type) else {
            let reason = "Redis has no exchanges of type \(exchange.type); use direct, topic or fanout"
            throw BrokerError(kind: .invalid, attempt: attempt, reason: reason)
        }
        let type = exchange.isForSubscriptions ? "fanout" : exchange.type
        do throws(BrokerError) {
            try write(ScriptCall(broker.scripts.declareExchange, exchange.name, type), attempt)
        } catch  where error.kind == .denied && exchange.acceptsExisting {
            // A user who may only listen needs no declaration.
        }
    }

    // MARK: Queues

    func status(of queue: String) throws(BrokerError) -> QueueStatus {
        QueueStatus(try call(broker.scripts.queueStatus, queue, "looking at"))
    }

    func purge(_ queue: String) throws(BrokerError) -> Int {
        var count = 0
        while true {
            let reply: [RedisValue]?
            do throws(BrokerError) {
                reply = try call(broker.scripts.purgeQueue, queue, "purging").array
            } catch  where error.kind == .notFound && count > 0 {
                return count
            }
            count += reply?.first?.integer ?? 0
            if reply?.last?.integer != 1 { return count }
        }
    }

    func purgeDelayed(of queue: QueueSettings) throws(BrokerError) -> Int {
        func purgeSome() throws(BrokerError) -> RedisValue {
            try call(broker.scripts.purgeDelayed, queue.name, "purging")
        }
        var count = 0
        while case let some = try step(purgeSome), some > 0 { count += some }
        return count
    }

    /// Repeats a call until it has found a message, or nothing is left.
    private func step(_ call: () throws(BrokerError) -> RedisValue) throws(BrokerError) -> Int {
        while true {
            let reply = try call().array ?? []
            if let count = reply.first?.integer, count > 0 { return count }
            if reply.last?.integer != 1 { return 0 }
        }
    }

    func delete(_ queue: String) throws(BrokerError) { _ = try call(broker.scripts.deleteQueue, queue, "deleting") }

    func delayedCount() throws(BrokerError) -> Int {
        let link = try publisher().link
        let attempt = "counting delayed messages"
        let names = try link.call(RedisCommand("HKEYS", broker.keys.queues), attempt).array?.compactMap(\.text) ?? []
        for name in names { link.append(RedisCommand("ZCARD", broker.keys.delayed(name))) }
        var count = 0
        for _ in names { count += try link.nextReply().integer ?? 0 }
        return count
    }

    func ping() throws(BrokerError) { try publisher().link.checkServer() }

    /// Redis has no permission for bindings.
    func checkPermission(toBind queue: String, to exchange: String) {}

    // MARK: Messages

    func take(from queue: String) throws(BrokerError) -> DeliveryBatch? {
        var lease = self.lease ?? RedisLease()
        let serial = lease.reserve(1)
        self.lease = lease
        let reply = try call(
            broker.scripts.takeMessage,
            queue,
            "reading",
            lease.id,
            serial,
            RedisLease.recordEnd(for: queue)
        )
        guard let json = reply.array?.first?.bytes else { return nil }
        var bytes: [UInt8] = []
        let parts = reader.append(json, from: queue, to: &bytes)
        let delivery = BrokerDelivery(parts, channel: 0, tag: UInt64(serial), receipt: lease.receipt(serial))
        return DeliveryBatch(bytes: bytes, deliveries: [delivery])
    }

    func publish(_ messages: [BrokerMessage], timeout: Duration) throws(BrokerError) -> [Int: BrokerError] {
        guard !messages.isEmpty else { return [:] }
        return try publisher().publish(messages.map { RedisPublisher.Item($0) }, isForced: true)
    }

    func acknowledge(_ tags: [UInt64]) throws(BrokerError) {
        guard let lease, !tags.isEmpty else { return }
        var call = ScriptCall(broker.scripts.settle, lease.id, tags.count, 0, 0)
        for tag in tags { call.add(receipt: Int(tag), of: lease) }
        if try publisher().link.call(call, "acknowledging").isNull { throw .leaseEnded }
    }

    /// Keeps the messages that were taken from returning.
    func renew() throws(BrokerError) {
        guard let lease else { return }
        let call = ScriptCall(broker.scripts.renewLease, lease.id, 0)
        if try publisher().link.call(call, "keeping messages").isNull { throw .leaseEnded }
    }

    /// Returns the messages that were taken and not acknowledged.
    func release() throws(BrokerError) {
        guard let lease else { return }
        _ = try publisher().link.call(ScriptCall(broker.scripts.releaseLease, lease.id), "returning messages")
        self.lease = nil
    }

    /// Runs a script whose first argument is a queue, and which returns nil if that does not exist.
    ///
    /// - Parameter verb: What the call does to the queue, for errors.
    private func call(
        _ script: RedisScript,
        _ queue: String,
        _ verb: String,
        _ arguments: any RedisArgument...
    ) throws(BrokerError) -> RedisValue {
        var call = ScriptCall(script, queue)
        for argument in arguments { call.add(argument) }
        let reply = try publisher().link.call(call, "\(verb) queue \(queue)")
        guard !reply.isNull else { throw .missingQueue(queue, attempt: "\(verb) queue \(queue)") }
        return reply
    }
}

extension RedisQueues: QueueRestoring {
    func restore(from source: String, to queue: String) throws(BrokerError) -> Int {
        func key(_ name: String) -> [UInt8] { Array(#""routing_key": "#.utf8) + JSONWriter.bytes(.string(name)) }
        return try step { () throws(BrokerError) in
            try call(broker.scripts.restoreFromQueue, queue, "returning messages to", source, key(source), key(queue))
        }
    }

    func restoreDelayed(of queue: String) throws(BrokerError) -> Int {
        try step { () throws(BrokerError) in try call(broker.scripts.restoreDelayed, queue, "returning messages to") }
    }
}

extension RedisQueues: DelayListing {
    func claimDelayed(of queue: String, ticket: String) throws(BrokerError) -> Bool {
        try call(broker.scripts.claimDelayedListing, queue, "listing the delayed tasks of", ticket).integer == 1
    }

    func delayed(of queue: String, after cursor: String) throws(BrokerError) -> (batch: DeliveryBatch, cursor: String?)
    {
        let reply = try call(broker.scripts.listDelayed, queue, "listing the delayed tasks of", cursor).array ?? []
        var bytes: [UInt8] = []
        var deliveries: [BrokerDelivery] = []
        for message in reply.dropFirst() {
            let parts = reader.append(message.bytes ?? [], from: queue, to: &bytes)
            deliveries.append(BrokerDelivery(parts, channel: 0, tag: 0))
        }
        return (DeliveryBatch(bytes: bytes, deliveries: deliveries), reply.first?.text)
    }
}

extension QueueSettings {
    /// A queue without bindings of its own is bound to its exchange by its routing key and by its name.
    package var redisBindings: [QueueBinding] {
        if broadcast != nil { return [QueueBinding(exchange: exchange, type: "fanout")] }
        return bindings
            ?? Set([routingKey, name]).map {
                QueueBinding(exchange: exchange, type: exchangeType.rawValue, routingKey: $0)
            }
    }
}

extension QueueStatus {
    fileprivate init(_ reply: RedisValue) {
        self.init(messages: reply.array?.first?.integer ?? 0, consumers: reply.array?.last?.integer ?? 0)
    }
}

extension BrokerDelivery {
    init(_ parts: KombuReader.Parts, channel: UInt16, tag: UInt64, receipt: Receipt? = nil) {
        self.init(
            channel: channel,
            redelivered: parts.isRedelivered,
            deliveryTag: tag,
            exchange: parts.exchange,
            routingKey: parts.routingKey,
            properties: parts.properties,
            body: parts.body
        )
        self.receipt = receipt
        senderTag = parts.tag
    }
}
