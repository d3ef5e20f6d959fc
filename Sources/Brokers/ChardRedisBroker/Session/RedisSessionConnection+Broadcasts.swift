import ChardRedis

/// Subscribing to exchanges, and publishing on a session.
extension RedisSessionConnection {
    func declare(_ exchange: Exchange, channel: UInt16) throws(BrokerError) {
        try onChannel(channel) { (_) throws(BrokerError) in try queues.declare(exchange) }
    }

    func subscribe(_ subscription: Subscription, channel: UInt16) throws(BrokerError) {
        try onChannel(channel) { (channel) throws(BrokerError) in
            if subscription.hasFixedName { try own(.name(subscription.name), by: channel) }
            let route = try failingConnectionOnError { () throws(BrokerError) in
                var router = RedisRouter(try settledPublisher().link)
                return try router.route(exchange: subscription.exchange, key: "")
            }
            if case .broadcast = route {
                try addSubscriber(for: subscription, on: channel)
            } else {
                try consumeList(for: subscription, on: channel)
            }
        }
    }

    private func addSubscriber(for subscription: Subscription, on channel: RedisChannel) throws(BrokerError) {
        let subscriber = FanoutSubscriber(
            exchange: subscription.exchange,
            keys: subscription.keys,
            channel: channel,
            target: .subscription(name: subscription.name)
        )
        subscribers.append(subscriber)
        try updateListener()
    }

    /// Subscribes to an exchange that writes to lists, such as the one to which Celery's workers send their replies.
    private func consumeList(for subscription: Subscription, on channel: RedisChannel) throws(BrokerError) {
        try own(.queue(subscription.name), by: channel)
        for key in subscription.keys { try own(binding(key, of: subscription), by: channel) }
        let consumer = makeConsumer(of: subscription.name, tag: subscription.tag, channel: channel)
        consumer.needsAcknowledgement = false
        try start(consumer)
    }

    func listen(
        _ isListening: Bool,
        to key: String,
        in subscription: Subscription,
        channel: UInt16
    ) throws(BrokerError) {
        try onChannel(channel) { (channel) throws(BrokerError) in
            if let index = subscribers.firstIndex(where: { $0.target == .subscription(name: subscription.name) }) {
                subscribers[index].keys.removeAll { $0 == key }
                if isListening { subscribers[index].keys.append(key) }
                try updateListener()
            } else if isListening {
                try own(binding(key, of: subscription), by: channel)
            } else {
                _ = try write(disown(binding(key, of: subscription)), "removing a binding")
            }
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
            listener = try RedisListener(tracking: try settledPublisher().link, name: name, lease: lease.id)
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
        for subscriber in subscribers where subscriber.wants(pattern: pattern, channel: channel, names: broker.keys) {
            switch subscriber.target {
            case .subscription: deliver(json, from: "", on: subscriber.channel, held: nil)
            case .queue(let queue): operations.append(pushCall(json, to: queue))
            }
        }
    }

    private func pushCall(_ json: [UInt8], to queue: String) -> ScriptCall {
        let list = broker.keys.list(queue, step: broker.step(of: 0, in: queue))
        let ignoresMaxMemory = 1
        let unlimitedLifetime = 0
        let noCondition = ""
        return ScriptCall(broker.scripts.push, queue, list, ignoresMaxMemory, unlimitedLifetime, noCondition, json)
    }
}
