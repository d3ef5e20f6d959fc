import ChardRedis

/// A subscription to a fanout exchange, which is a set of Pub/Sub patterns.
struct RedisSubscriber {
    let exchange: String
    var keys: [String]
    let channel: RedisChannel
    /// The queue that collects its messages. Nil if they go straight to the channel.
    let queue: String?
    /// The subscription's name, or an empty string for the subscriber of a queue.
    var name = ""

    init(_ exchange: String, keys: [String], channel: RedisChannel, queue: String?) {
        self.exchange = exchange
        self.keys = keys
        self.channel = channel
        self.queue = queue
    }

    /// Redis sends a message once for each pattern that matches. A key without wildcards takes precedence.
    func wants(pattern: String, channel name: String, _ names: RedisKeys) -> Bool {
        let exact = keys.first { names.channel(of: exchange, key: $0) == name }
        return (exact.map { [$0] } ?? keys).contains { names.pattern(of: exchange, key: $0) == pattern }
    }
}

/// Subscribing to exchanges, and publishing on a session.
extension RedisSessionConnection {
    func declare(_ exchange: Exchange, channel: UInt16) throws(BrokerError) {
        try onChannel(channel) { (_) throws(BrokerError) in try queues.declare(exchange) }
    }

    func subscribe(_ subscription: Subscription, channel: UInt16) throws(BrokerError) {
        try onChannel(channel) { (channel) throws(BrokerError) in
            let name = subscription.name
            if subscription.hasFixedName { try own(.name(name), by: channel) }
            let route = try failingConnectionOnError { () throws(BrokerError) in
                var router = RedisRouter(try settledPublisher().link)
                return try router.route(exchange: subscription.exchange, key: "")
            }
            if case .broadcast = route {
                var subscriber = RedisSubscriber(
                    subscription.exchange,
                    keys: subscription.keys,
                    channel: channel,
                    queue: nil
                )
                subscriber.name = name
                subscribers.append(subscriber)
                return try updateListener()
            }
            // Celery's workers send their replies to a list.
            try own(.queue(name), by: channel)
            for key in subscription.keys { try own(binding(key, of: subscription), by: channel) }
            let consumer = makeConsumer(name, subscription.tag, channel)
            consumer.needsAcknowledgement = false
            try start(consumer)
        }
    }

    func listen(_ isListening: Bool, to key: String, in subscription: Subscription, channel: UInt16) throws(BrokerError)
    {
        try onChannel(channel) { (channel) throws(BrokerError) in
            guard let index = subscribers.firstIndex(where: { $0.name == subscription.name }) else {
                let binding = binding(key, of: subscription)
                if isListening { return try own(binding, by: channel) }
                _ = try write(drop(binding), "removing a binding")
                return
            }
            subscribers[index].keys.removeAll { $0 == key }
            if isListening { subscribers[index].keys.append(key) }
            try updateListener()
        }
    }

    func send(_ message: BrokerMessage, channel: UInt16) throws(BrokerError) {
        guard let error = try publish(message), error.closesChannel, channels[channel] != nil else { return }
        closeChannel(channel)
        post(.channelClosed(channel: channel, error))
    }

    func sendConfirmed(_ message: BrokerMessage) throws(BrokerError) -> UInt64 {
        let error = try publish(message)
        confirmCount += 1
        post(.confirmed(id: confirmCount, error))
        return confirmCount
    }

    /// A full server accepts replies too, so that its workers can be inspected.
    private func publish(_ message: BrokerMessage) throws(BrokerError) -> BrokerError? {
        try failingConnectionOnError { () throws(BrokerError) in
            try settledPublisher().publish([RedisPublisher.Item(message)], isForced: true, awaitsReplica: false)[0]
        }
    }

    private func binding(_ key: String, of subscription: Subscription) -> RedisLease.Property {
        let binding = KombuBinding(key: key, isTopic: false, queue: subscription.name)
        return .binding(
            exchange: subscription.exchange,
            member: binding.member(separator: broker.keys.settings.separator)
        )
    }

    private func own(_ property: RedisLease.Property, by channel: RedisChannel) throws(BrokerError) {
        guard try acquire(property) else {
            throw BrokerError(kind: .inUse, attempt: "subscribing", reason: "another connection has this name")
        }
        channel.properties.append(property)
    }

    // MARK: The listener

    func openListener() throws(BrokerError) {
        guard listener == nil else { return }
        try failingConnectionOnError { () throws(BrokerError) in
            listener = try RedisListener(beside: try settledPublisher().link, name: name, lease: lease.id)
        }
        try updateListener()
    }

    /// During an interruption, `resume` does this.
    func updateListener() throws(BrokerError) {
        guard !isInterrupted || !isResumable else { return }
        guard let listener else {
            if !subscribers.isEmpty { try openListener() }
            return
        }

        let patterns = subscribers.flatMap { subscriber in
            subscriber.keys.map { broker.keys.pattern(of: subscriber.exchange, key: $0) }
        }
        try failingConnectionOnError { () throws(BrokerError) in try listener.listen(to: Set(patterns)) }
        if listener.hasInput { wake() }
    }

    func receiveBroadcasts(isReadable: Bool) throws(BrokerError) {
        // On a slow link, the reply to a ping waits behind a fetch.
        let lastActivity = round.isEmpty ? nil : link?.stream.lastInput
        for notice in try listener?.receive(isReadable: isReadable, notSilentBefore: lastActivity) ?? [] {
            switch notice {
            case .wake(let queue):
                for consumer in consumers where consumer.queue == queue {
                    consumer.wantsFetch = true
                    consumer.hasDueMessages = true
                }
            case .changed(let keys):
                for consumer in consumers where consumer.isWatching {
                    let isAffected = keys?.contains(where: consumer.lists.contains) ?? true
                    if isAffected { consumer.wantsFetch = true }
                }
            case .broadcast(let pattern, let channel, let json):
                distribute(json, pattern: pattern, channel: channel)
            }
        }
    }

    /// Passes a broadcast to each subscriber that wants it, directly or through its queue.
    private func distribute(_ json: [UInt8], pattern: String, channel: String) {
        for subscriber in subscribers where subscriber.wants(pattern: pattern, channel: channel, broker.keys) {
            guard let queue = subscriber.queue else {
                deliver(json, from: "", on: subscriber.channel, held: nil)
                continue
            }

            let list = broker.keys.list(queue, step: broker.step(of: 0, in: queue))
            let ignoresMaxMemory = 1
            let unlimitedLifetime = 0
            let noCondition = ""
            operations.append(
                ScriptCall(broker.scripts.push, queue, list, ignoresMaxMemory, unlimitedLifetime, noCondition, json)
            )
        }
    }
}
