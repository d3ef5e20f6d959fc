import ChardRedis

/// Starting and cancelling consumers, and settling their deliveries.
extension RedisSessionConnection {
    func prepare(for worker: ConsumerSetup) throws(BrokerError) {
        isWorker = true
        runHolder = worker.runHolder
        partitions = worker.partitions
        // Celery's senders drop a message for a partition that has no binding.
        for partition in worker.partitions { try queues.declare(partition) }
    }

    func prepare(_ queue: QueueSettings) throws(BrokerError) {
        do throws(BrokerError) {
            try queues.declare(queue)
        } catch  where error.kind == .refused {
            // One of its keys has the wrong type. The worker serves its other queues meanwhile.
            throw BrokerError(kind: .notFound, attempt: error.attempt, reason: error.reason)
        }
        prepared[queue.name] = queue
    }

    func limitPrefetch(_ count: UInt16, channel: UInt16) throws(BrokerError) {
        try onChannel(channel) { $0.prefetch = Int(count) }
    }

    func sharePrefetch(_ count: UInt16, of queue: String, channel: UInt16) throws(BrokerError) {
        try onChannel(channel) { $0.sharingQueue = queue }
        sharedWindow.limit = Int(count)
    }

    func setSharedPrefetch(isClosed: Bool) { sharedWindow.isClosed = isClosed && sharedWindow.keepsKombuOrder }

    /// Every consumer gets the due messages of its queue first.
    func consumeDelayed(of queue: String, consumerTag: String, channel: UInt16) -> Bool { false }

    func fetch(from queue: String, id: UInt32, channel: UInt16) throws(BrokerError) {
        try onChannel(channel) { channel in
            let consumer = makeConsumer(of: queue, tag: "", channel: channel)
            consumer.fetchID = id
            singleFetches.append(consumer)
        }
        keepsDeliveries = true
        // A worker flushes at the end of its turn.
        if !isWorker { wake() }
    }

    func consume(_ queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) {
        try onChannel(channel) { (channel) throws(BrokerError) in
            try checkExistence(of: queue)

            let consumer = makeConsumer(of: queue, tag: consumerTag, channel: channel)
            let settings = prepared[queue]
            consumer.isExclusive = settings?.partition != nil
            consumer.concurrency = settings?.concurrency
            if channel.sharingQueue == queue {
                consumer.window = sharedWindow
                consumer.priority = settings?.priority ?? 0
            }

            if let settings, settings.broadcast != nil { try own(broadcastQueue: settings) }
            try start(consumer)
            keepsDeliveries = true
            if keeper == nil { keeper = RedisLeaseKeeper(broker, name: name, lease: lease.id) }

            if let settings { try collectBroadcasts(in: settings, on: channel) }
        }
    }

    /// Throws if the queue does not exist. During an interruption, it is assumed to exist.
    private func checkExistence(of queue: String) throws(BrokerError) {
        let attempt = "consuming from queue \(queue)"
        guard let reply = try write(ScriptCall(broker.scripts.queueExists, queue), attempt) else { return }
        if reply.isNull { throw .missingQueue(queue, attempt: attempt) }
    }

    /// Redis keeps no broadcasts, so those of the queue's fanout exchanges are collected in its list from now on.
    private func collectBroadcasts(in queue: QueueSettings, on channel: RedisChannel) throws(BrokerError) {
        let target = FanoutSubscriber.Target.queue(queue.name)
        guard !subscribers.contains(where: { $0.target == target }) else { return }
        for binding in queue.redisBindings where binding.type == "fanout" {
            subscribers.append(
                FanoutSubscriber(exchange: binding.exchange, keys: ["", "#"], channel: channel, target: target)
            )
            try updateListener()
        }
    }

    /// Celery's senders do not declare a broadcast's exchange. kombu then takes it for a direct one, and writes to the
    /// lists that are bound to it instead of its channel.
    private func own(broadcastQueue queue: QueueSettings) throws(BrokerError) {
        try acquire(.queue(queue.name))
        guard !queue.isForStartup else { return }
        for key in Set(["", queue.routingKey, broker.configuration.catalogue.defaultQueue.routingKey]) {
            let binding = KombuBinding(key: key, isTopic: false, queue: queue.name)
            let member = binding.member(separator: broker.keys.settings.separator)
            try acquire(.binding(exchange: queue.exchange, member: member))
        }
    }

    func cancelConsumer(_ consumerTag: String, channel: UInt16) {
        for consumer in consumers where consumer.tag == consumerTag && consumer.channel.number == channel {
            cancel(consumer)
        }
    }

    /// A cancellation is sent with the next round, behind the messages that are requeued meanwhile.
    func afterCancellations(_ done: @escaping @Sendable () -> Void) {
        waiters.append(done)
        wake()
    }

    func makeConsumer(of queue: String, tag: String, channel: RedisChannel) -> RedisConsumer {
        RedisConsumer(queue, tag: tag, channel: channel, keys: broker.keys)
    }

    func start(_ consumer: RedisConsumer) throws(BrokerError) {
        try acquire(.consumer(queue: consumer.queue))
        consumers.append(consumer)
        // A worker fetches at the end of its turn, when all its queues have their consumers.
        if !isWorker { flush() }
    }

    func cancel(_ consumer: RedisConsumer) {
        consumer.isCancelled = true
        consumers.removeAll { $0 === consumer }
        for other in consumers { other.isHeldBack = false }
        guard !consumers.contains(where: { $0.queue == consumer.queue }) else { return }
        operations.append(disown(.consumer(queue: consumer.queue)))
        wake()
    }

    // MARK: Settlements

    func acknowledge(_ tag: UInt64, multiple: Bool, channel: UInt16) {
        func note(_ held: RedisChannel.Held) {
            settlements.acknowledged.append(held.serial)
            held.consumer.finishedCount += 1
        }
        guard let channel = channels[channel] else { return }
        if multiple { channel.settle(through: tag, note) } else { channel.settle(tag).map(note) }
    }

    func flushAcknowledgements() { flush() }

    func requeue(_ tag: UInt64, channel: UInt16) {
        guard let held = channels[channel]?.settle(tag) else { return }
        settlements.front.append(held.serial)
        wake()
    }

    /// As in Celery, a rejected message goes behind the others. A partition keeps its order.
    func reject(_ tag: UInt64, requeue: Bool, channel: UInt16) {
        guard let held = channels[channel]?.settle(tag) else { return }
        if !requeue {
            settlements.acknowledged.append(held.serial)
        } else if held.consumer.isExclusive {
            settlements.front.append(held.serial)
        } else {
            settlements.back.append(held.serial)
        }
        wake()
    }

    func ping(channel: UInt16) {
        settlements.pings.append(channel)
        flush()
    }
}
