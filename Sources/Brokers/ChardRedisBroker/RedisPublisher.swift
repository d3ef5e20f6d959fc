import CeleryProtocol
import ChardIO
import ChardRedis

/// Publishes on one connection, and waits until the server has the messages, and one of its replicas if it has any.
final class RedisPublisher {
    /// A message to publish, with what makes it safe to send again.
    struct Item {
        let message: BrokerMessage
        let delay: Duration
        /// Nil for a move, which needs none, and for messages that may arrive twice, such as replies.
        private var token: MessageToken?

        init(_ message: BrokerMessage, delay: Duration = .zero) {
            var message = message
            token = MessageToken.takeRequested(from: &message)
            self.message = message
            self.delay = delay
            if token == nil, message.mandatory { token = MessageToken() }
        }

        mutating func markAsRepeat() { token?.isRepeat = true }

        /// What keeps a script from adding it to the queue twice. See `screening.lua`.
        fileprivate func condition(for queue: String) -> String {
            if case .move(let receipt) = message.cause {
                return "m\(String(receipt.lease, radix: 36)):\(receipt.serial)"
            }
            guard let token else { return "" }
            var hash = FNV1a()
            for text in [token.name, queue] { hash.add(text.utf8.span) }
            return (token.isRepeat ? "r" : "f") + String(hash.value, radix: 36)
        }
    }

    /// Consecutive messages for one list, which go out in one call.
    private struct Push {
        private static let maxMessages = 500
        private static let maxBytes = 4 << 20

        let queue: String
        let list: String
        let lifetime: Int
        let isForced: Bool
        var call: ScriptCall
        var indices: [Int] = []

        var isFull: Bool { indices.count >= Self.maxMessages || call.arguments.count >= Self.maxBytes }
    }

    /// Redis accepts values of up to 512 MiB, and Base64 adds a third.
    private static let maxBytes = 380 << 20
    /// In milliseconds, for lists that nobody has declared, because their reader may be gone.
    private static let controlReplyLifetime = 300_000
    private static let resultLifetime = 86_400_000
    /// How many milliseconds `WAIT` waits for a replica.
    private static let replicaTimeout = 250

    let link: RedisBrokerLink
    private let tagPrefix = TaskID.make().dropLast(12)
    /// Starts with a digit that is dropped, so that all tags have one length and delayed messages keep their order.
    private var serial = 1 << 48
    private var hasReplica = false
    private var nextReplicaCheck = MonotonicTime(nanoseconds: 0)
    /// The push that further messages for its list can still join.
    private var open: Push?
    /// For each reply that is due, the messages that it is about. `queue` is nil unless the reply is a count of them.
    private var expected: [(indices: [Int], queue: String?)] = []

    init(_ link: RedisBrokerLink) { self.link = link }

    /// Returns, by index, the messages that were not accepted. If it throws, any of them may have been.
    ///
    /// - Parameter isForced: Whether a full server accepts the messages, whatever their cause is.
    func publish(
        _ items: [Item],
        isForced: Bool,
        awaitsReplica: Bool = true
    ) throws(BrokerError) -> [Int: BrokerError] {
        var router = RedisRouter(link)
        var failures = [Int: BrokerError]()
        var routes: [RedisRouter.Route?] = []
        for (index, item) in items.enumerated() {
            do throws(BrokerError) {
                routes.append(try route(item.message, &router))
            } catch  where !error.endsConnection {
                routes.append(nil)
                failures[index] = error
            }
        }

        let awaitsReplica = awaitsReplica && !items.allSatisfy { $0.message.cause == .pythonTask }
        if awaitsReplica { try checkReplicas() }

        for (index, item) in items.enumerated() {
            switch routes[index] {
            case .broadcast(let channel)?:
                send(RedisCommand("PUBLISH", channel, encode(item.message)), for: index)
            case .queues(let queues)?:
                let isForced = isForced || item.message.cause != .sender
                for queue in queues { add(item, index: index, to: queue, isForced: isForced) }
            case .missingExchange?, nil: break
            }
        }
        closePush()
        try collect(into: &failures, awaitsReplica: awaitsReplica && hasReplica)
        return failures
    }

    private func route(_ message: BrokerMessage, _ router: inout RedisRouter) throws(BrokerError) -> RedisRouter.Route {
        var attempt: String { "publishing to \(message.routingKey)" }
        guard message.body.count + message.properties.count <= Self.maxBytes else {
            let reason =
                "the message size is over Redis's limit of \(Self.maxBytes >> 20) MiB; send a reference instead"
            throw BrokerError(kind: .tooLarge, attempt: attempt, reason: reason)
        }
        let route = try router.route(exchange: message.exchange, key: message.routingKey)
        switch route {
        case .missingExchange:
            throw BrokerError(kind: .notFound, attempt: attempt, reason: "no exchange '\(message.exchange)'")
        case .queues([]) where message.mandatory: throw .unroutable(to: message.routingKey)
        case .queues(let queues): for queue in queues { try link.broker.keys.checkName(of: queue) }
        case .broadcast: break
        }
        return route
    }

    private func makeTag() -> String {
        serial += 1
        return String(tagPrefix + String(serial, radix: 16).dropFirst())
    }

    /// Each copy has its own tag. Celery would take copies with one tag for one message.
    private func encode(_ message: BrokerMessage) -> [UInt8] {
        var json: [UInt8] = []
        let route = DeliveryInfo(exchange: message.exchange, routingKey: message.routingKey)
        KombuMessage.write(properties: message.properties, body: message.body, route, tag: makeTag(), into: &json)
        return json
    }

    private func add(_ item: Item, index: Int, to queue: String, isForced: Bool) {
        let message = item.message
        let broker = link.broker
        let step = broker.step(of: KombuMessage.priority(of: message.properties), in: queue)
        let list = broker.keys.list(queue, step: step)
        guard item.delay <= .zero else { return delay(item, index: index, queue: queue, list: list, step: step) }

        // `push.lua` describes the lifetime.
        let lifetime =
            switch (message.mandatory, message.exchange.isEmpty) {
            case (true, true): -1
            case (true, false): 0
            case (false, true): Self.resultLifetime
            case (false, false): Self.controlReplyLifetime
            }
        if open?.list != list || open?.lifetime != lifetime || open?.isForced != isForced || open?.isFull == true {
            closePush()
        }
        if open == nil {
            let call = ScriptCall(broker.scripts.push, queue, list, isForced ? 1 : 0, lifetime)
            open = Push(queue: queue, list: list, lifetime: lifetime, isForced: isForced, call: call)
        }
        let json = encode(message)
        open?.call.add(item.condition(for: queue))
        open?.call.add(json)
        open?.indices.append(index)
    }

    /// If only Celery's workers remain, they restore the message shortly before it is due. They look every 100 s.
    private func delay(_ item: Item, index: Int, queue: String, list: String, step: Int) {
        let timeout = Int(link.broker.keys.settings.visibilityTimeout.components.seconds)
        let (seconds, attoseconds) = item.delay.components
        let milliseconds = Int(min(seconds, 1 << 38)) * 1000 + Int(attoseconds / 1_000_000_000_000_000) + 1
        let receipt = "chard:delayed:\(makeTag())\(link.broker.keys.store):\(step)"
        var call = ScriptCall(link.broker.scripts.addDelayed, queue, list, receipt)
        call.add(item.condition(for: queue))
        call.add(encode(item.message))
        call.add(RedisLease.recordEnd(for: queue))
        call.add(milliseconds)
        call.add(timeout + min(120, timeout / 2))
        closePush()
        link.append(call)
        expected.append(([index], queue))
    }

    private func send(_ command: RedisCommand, for index: Int) {
        closePush()
        link.append(command)
        expected.append(([index], nil))
    }

    private func closePush() {
        guard let push = open.take() else { return }
        link.append(push.call)
        expected.append((push.indices, push.queue))
    }

    private func collect(into failures: inout [Int: BrokerError], awaitsReplica: Bool) throws(BrokerError) {
        let expected = exchange(&self.expected, with: [])
        let waits = awaitsReplica && !expected.isEmpty
        if waits { link.append(RedisCommand("WAIT", 1, Self.replicaTimeout)) }
        for (indices, queue) in expected {
            let reply = try link.nextReply()
            do throws(BrokerError) {
                let count = try link.checked(reply, "publishing to \(queue ?? link.url.description)").integer ?? 0
                guard let queue, count < indices.count else { continue }
                for index in indices.dropFirst(max(0, count)) {
                    failures[index] = Self.failure(ofPushReply: count, queue: queue)
                }
            } catch  where !error.endsConnection {
                for index in indices { failures[index] = error }
            }
        }
        if waits, try link.nextReply().integer ?? 0 < 1 { try noteReplicas(false) }
    }

    /// The error for a message that `push.lua` or `delayed_add.lua` has not accepted.
    private static func failure(ofPushReply reply: Int, queue: String) -> BrokerError {
        switch reply {
        case -2: .leaseMissing
        case ..<0: .unroutable(to: queue)
        default: .rejected(by: queue)
        }
    }

    /// With a count of 0, `WAIT` reports at once how many replicas have this connection's writes.
    /// Replicas report that once a second, so a busy connection has to ask `ROLE`.
    private func checkReplicas() throws(BrokerError) {
        guard !hasReplica, MonotonicTime.now >= nextReplicaCheck else { return }
        link.append(RedisCommand("WAIT", 0, 0))
        link.append(RedisCommand("ROLE"))
        let current = try link.nextReply()
        let role = try link.nextReply()
        try noteReplicas(current.integer.map { $0 > 0 || role.replicaCount ?? 0 > 0 } ?? false)
    }

    /// A master also loses its replicas when one of them is promoted. What it has accepted since then is lost.
    private func noteReplicas(_ hasAny: Bool) throws(BrokerError) {
        hasReplica = hasAny
        nextReplicaCheck = .now.advanced(by: .seconds(2))
        if !hasAny, link.stream.isFormerMaster { throw .formerMaster(link.url) }
    }
}
