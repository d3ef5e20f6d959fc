import CeleryProtocol
import ChardIO
import ChardRedis

/// Operations on queues. The messages that it takes are held under a lease of its own.
final class RedisQueues: QueueAccess {
    /// The reply of a script that deletes or moves one batch of messages.
    private struct BatchReply {
        let count: Int
        let mayHaveMore: Bool

        init(_ reply: RedisValue) {
            count = reply.array?.first?.integer ?? 0
            mayHaveMore = reply.array?.last?.integer == 1
        }
    }

    /// The limits of `queue_declare.lua` that are not numbers.
    private static let noLengthLimit = ""
    private static let unchangedLengthLimit = "same"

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
        let limit = queue.rejectingLength.map { String($0) } ?? Self.noLengthLimit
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
        try write(ScriptCall(broker.scripts.declareQueue, name, Self.unchangedLengthLimit), "declaring queue \(name)")
    }

    func declare(_ name: String, expiringAfter expiry: Duration) throws(BrokerError) -> QueueStatus {
        let milliseconds = Int(expiry / .milliseconds(1))
        return QueueStatus(
            try run(broker.scripts.declareExpiringQueue, on: name, verb: "declaring", with: milliseconds)
        )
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
        QueueStatus(try run(broker.scripts.queueStatus, on: queue, verb: "looking at"))
    }

    func purge(_ queue: String) throws(BrokerError) -> Int {
        var count = 0
        while true {
            do throws(BrokerError) {
                let batch = BatchReply(try run(broker.scripts.purgeQueue, on: queue, verb: "purging"))
                count += batch.count
                if !batch.mayHaveMore { return count }
            } catch  where error.kind == .notFound && count > 0 {
                // A queue that nobody has declared ceases to exist with its last message.
                return count
            }
        }
    }

    func purgeDelayed(of queue: QueueSettings) throws(BrokerError) -> Int {
        var total = 0
        while true {
            let count = try firstBatchCount { () throws(BrokerError) in
                try run(broker.scripts.purgeDelayed, on: queue.name, verb: "purging")
            }
            guard count > 0 else { return total }
            total += count
        }
    }

    /// Repeats a call until a batch has messages, and returns their number. Returns 0 if nothing is left.
    private func firstBatchCount(_ call: () throws(BrokerError) -> RedisValue) throws(BrokerError) -> Int {
        while true {
            let batch = BatchReply(try call())
            if batch.count > 0 { return batch.count }
            if !batch.mayHaveMore { return 0 }
        }
    }

    func delete(_ queue: String) throws(BrokerError) {
        _ = try run(broker.scripts.deleteQueue, on: queue, verb: "deleting")
    }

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
        let recordEnd = RedisLease.recordEnd(for: queue)
        let reply = try run(broker.scripts.takeMessage, on: queue, verb: "reading", with: lease.id, serial, recordEnd)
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
        var call = ScriptCall(broker.scripts.settle, lease.id, tags.count, 0, 0, 0)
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
    private func run(
        _ script: RedisScript,
        on queue: String,
        verb: String,
        with arguments: any RedisArgument...
    ) throws(BrokerError) -> RedisValue {
        var call = ScriptCall(script, queue)
        for argument in arguments { call.add(argument) }
        let reply = try publisher().link.call(call, "\(verb) queue \(queue)")
        guard !reply.isNull else { throw .missingQueue(queue, attempt: "\(verb) queue \(queue)") }
        return reply
    }
}

extension RedisQueues: QueueRestoring {
    private static let restoringVerb = "returning messages to"

    func restore(from source: String, to queue: String) throws(BrokerError) -> Int {
        let oldKey = Self.routingKeyMember(source)
        let newKey = Self.routingKeyMember(queue)
        let script = broker.scripts.restoreFromQueue
        return try firstBatchCount { () throws(BrokerError) in
            try run(script, on: queue, verb: Self.restoringVerb, with: source, oldKey, newKey)
        }
    }

    /// A routing key as it appears in the JSON of a message. The script replaces it as text.
    private static func routingKeyMember(_ queue: String) -> [UInt8] {
        Array(#""routing_key": "#.utf8) + JSONWriter.bytes(.string(queue))
    }

    func restoreDelayed(of queue: String) throws(BrokerError) -> Int {
        try firstBatchCount { () throws(BrokerError) in
            try run(broker.scripts.restoreDelayed, on: queue, verb: Self.restoringVerb)
        }
    }
}

extension RedisQueues: DelayListing {
    private static let listingVerb = "listing the delayed tasks of"

    func claimDelayed(of queue: String, ticket: String) throws(BrokerError) -> Bool {
        try run(broker.scripts.claimDelayedListing, on: queue, verb: Self.listingVerb, with: ticket).integer == 1
    }

    func delayed(
        of queue: String,
        after cursor: String
    ) throws(BrokerError) -> (batch: DeliveryBatch, cursor: String?) {
        let reply = try run(broker.scripts.listDelayed, on: queue, verb: Self.listingVerb, with: cursor).array ?? []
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
        if let bindings { return bindings }
        return Set([routingKey, name]).map { key in
            QueueBinding(exchange: exchange, type: exchangeType.rawValue, routingKey: key)
        }
    }

    /// The length at which the queue rejects new messages, if there is one.
    fileprivate var rejectingLength: Int64? {
        guard arguments["x-overflow"] == .string("reject-publish") else { return nil }
        switch arguments["x-max-length"] {
        case .integer(let length)?: return Int64(length)
        case .long(let length)?: return length
        default: return nil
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
