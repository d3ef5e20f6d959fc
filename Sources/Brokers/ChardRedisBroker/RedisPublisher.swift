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

    /// What `push.lua` does with the list of a queue that nobody has declared.
    private enum UndeclaredQueue {
        case mustExist
        case isKept
        /// Lists of results and of control replies expire, because their reader may be gone.
        case expiresLikeResult
        case expiresLikeControlReply

        init(for message: BrokerMessage) {
            let isSentToQueue = message.exchange.isEmpty
            if message.mandatory {
                self = isSentToQueue ? .mustExist : .isKept
            } else {
                self = isSentToQueue ? .expiresLikeResult : .expiresLikeControlReply
            }
        }

        /// The script's `default_lifetime`. A positive value is in milliseconds.
        var argument: Int {
            switch self {
            case .mustExist: -1
            case .isKept: 0
            case .expiresLikeResult: 86_400_000
            case .expiresLikeControlReply: 300_000
            }
        }
    }

    /// Consecutive messages for one list, which go out in one call.
    private struct Push {
        private static let maxMessages = 500
        private static let maxBytes = 4 << 20

        let queue: String
        let list: String
        let undeclared: UndeclaredQueue
        let isForced: Bool
        var call: ScriptCall
        var indices: [Int] = []

        /// Whether a message with these arguments can join the call.
        func accepts(list: String, undeclared: UndeclaredQueue, isForced: Bool) -> Bool {
            guard list == self.list, undeclared == self.undeclared, isForced == self.isForced else { return false }
            return indices.count < Self.maxMessages && call.arguments.count < Self.maxBytes
        }
    }

    /// A reply that is due, with the indices of the messages that it is about.
    private enum PendingReply {
        /// The reply is the number of messages that the queue has accepted, or a negative error code.
        case push(indices: [Int], queue: String)
        case broadcast(index: Int)

        var indices: [Int] {
            switch self {
            case .push(let indices, _): indices
            case .broadcast(let index): [index]
            }
        }
    }

    /// Redis accepts values of up to 512 MiB, and Base64 adds a third.
    private static let maxBytes = 380 << 20
    /// How many milliseconds `WAIT` waits for a replica.
    private static let replicaTimeout = 250
    private static let replicaCheckInterval = Duration.seconds(2)
    /// Longer delays are shortened to this, so that their milliseconds are exact in Lua's numbers.
    private static let maxDelaySeconds: Int64 = 1 << 38
    /// The most seconds before its due time at which Celery's workers may restore a delayed message.
    private static let maxRestoreLeadSeconds = 120
    /// The reply of `push.lua` and `delayed_add.lua` if the lease of a move has ended.
    private static let leaseEndedReply = -2

    let link: RedisBrokerLink
    private let tagPrefix = TaskID.make().dropLast(12)
    /// Starts with a digit that is dropped, so that all tags have one length and delayed messages keep their order.
    private var serial = 1 << 48
    private var hasReplica = false
    private var nextReplicaCheck = MonotonicTime(nanoseconds: 0)
    /// The push that further messages for its list can still join.
    private var open: Push?
    private var pendingReplies: [PendingReply] = []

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
                routes.append(try route(item.message, with: &router))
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
                broadcast(item.message, index: index, on: channel)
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

    private func route(
        _ message: BrokerMessage,
        with router: inout RedisRouter
    ) throws(BrokerError) -> RedisRouter.Route {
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
        guard item.delay <= .zero else { return addDelayed(item, index: index, queue: queue, list: list, step: step) }

        let undeclared = UndeclaredQueue(for: message)
        let canJoin = open?.accepts(list: list, undeclared: undeclared, isForced: isForced) ?? false
        if !canJoin {
            closePush()
            let call = ScriptCall(broker.scripts.push, queue, list, isForced ? 1 : 0, undeclared.argument)
            open = Push(queue: queue, list: list, undeclared: undeclared, isForced: isForced, call: call)
        }

        let json = encode(message)
        open?.call.add(item.condition(for: queue))
        open?.call.add(json)
        open?.indices.append(index)
    }

    /// If only Celery's workers remain, they restore the message shortly before it is due. They look every 100 s.
    private func addDelayed(_ item: Item, index: Int, queue: String, list: String, step: Int) {
        let timeout = Int(link.broker.keys.settings.visibilityTimeout.components.seconds)
        let receipt = "chard:delayed:\(makeTag())\(link.broker.keys.store):\(step)"
        var call = ScriptCall(link.broker.scripts.addDelayed, queue, list, receipt)
        call.add(item.condition(for: queue))
        call.add(encode(item.message))
        call.add(RedisLease.recordEnd(for: queue))
        call.add(Self.millisecondsRoundedUp(item.delay))
        call.add(timeout + min(Self.maxRestoreLeadSeconds, timeout / 2))
        call.add(item.message.eta.map { String($0.microsecondsSince1970) } ?? "")
        closePush()
        link.append(call)
        pendingReplies.append(.push(indices: [index], queue: queue))
    }

    private static func millisecondsRoundedUp(_ delay: Duration) -> Int {
        let attosecondsPerMillisecond: Int64 = 1_000_000_000_000_000
        let (seconds, attoseconds) = delay.components
        return Int(min(seconds, maxDelaySeconds)) * 1000 + Int(attoseconds / attosecondsPerMillisecond) + 1
    }

    private func broadcast(_ message: BrokerMessage, index: Int, on channel: String) {
        let command = RedisCommand("PUBLISH", channel, encode(message))
        closePush()
        link.append(command)
        pendingReplies.append(.broadcast(index: index))
    }

    private func closePush() {
        guard let push = open.take() else { return }
        link.append(push.call)
        pendingReplies.append(.push(indices: push.indices, queue: push.queue))
    }

    /// Reads the pending replies, and adds the messages that were not accepted to `failures`.
    private func collect(into failures: inout [Int: BrokerError], awaitsReplica: Bool) throws(BrokerError) {
        let pending = exchange(&pendingReplies, with: [])
        let waits = awaitsReplica && !pending.isEmpty
        if waits { link.append(RedisCommand("WAIT", 1, Self.replicaTimeout)) }

        for expected in pending {
            let reply = try link.nextReply()
            do throws(BrokerError) {
                try check(reply, as: expected, failures: &failures)
            } catch  where !error.endsConnection {
                for index in expected.indices { failures[index] = error }
            }
        }

        guard waits else { return }
        let replicaCount = try link.nextReply().integer ?? 0
        if replicaCount < 1 { try noteReplicas(hasAny: false) }
    }

    /// Throws if the reply is an error. Otherwise it adds the messages that a queue has not accepted to `failures`.
    private func check(
        _ reply: RedisValue,
        as expected: PendingReply,
        failures: inout [Int: BrokerError]
    ) throws(BrokerError) {
        switch expected {
        case .broadcast:
            _ = try link.checked(reply, "publishing to \(link.url.description)")
        case .push(let indices, let queue):
            let count = try link.checked(reply, "publishing to \(queue)").integer ?? 0
            guard count < indices.count else { return }
            for index in indices.dropFirst(max(0, count)) {
                failures[index] = Self.failure(ofPushReply: count, queue: queue)
            }
        }
    }

    /// The error for a message that `push.lua` or `delayed_add.lua` has not accepted.
    private static func failure(ofPushReply reply: Int, queue: String) -> BrokerError {
        switch reply {
        case leaseEndedReply: .leaseMissing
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
        let upToDateCount = try link.nextReply().integer
        let connectedCount = try link.nextReply().replicaCount ?? 0

        // A server that rejects `WAIT` counts as having no replicas, because they could not be awaited.
        guard let upToDateCount else { return try noteReplicas(hasAny: false) }
        try noteReplicas(hasAny: upToDateCount > 0 || connectedCount > 0)
    }

    /// A master also loses its replicas when one of them is promoted. What it has accepted since then is lost.
    private func noteReplicas(hasAny: Bool) throws(BrokerError) {
        hasReplica = hasAny
        nextReplicaCheck = .now.advanced(by: Self.replicaCheckInterval)
        if !hasAny, link.stream.isFormerMaster { throw .formerMaster(link.url) }
    }
}
