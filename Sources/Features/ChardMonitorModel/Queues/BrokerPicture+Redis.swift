import CeleryWorker
import ChardRedisBroker

extension BrokerPicture {
    /// Joins what Redis holds and what Celery's workers report.
    package init(redis server: RedisServerState, queues: [QueueMetrics], celery: CeleryConsumers, time: Double) {
        self.init()
        self.time = time
        redis = server
        version = server.version
        connections = server.clients
        alarms = server.alarms.map(\.text)
        self.queues = queues.map { QueuePicture($0, celery: celery, time: time) }
    }
}

extension QueuePicture {
    /// The state of a queue whose key another program uses.
    package static let wrongType = "wrong type"

    fileprivate init(_ metrics: QueueMetrics, celery: CeleryConsumers, time: Double) {
        name = metrics.name
        type = "list"
        state = metrics.ready == nil ? Self.wrongType : nil
        knowsReady = metrics.ready != nil
        ready = metrics.ready ?? 0
        unacknowledged = metrics.unacknowledged ?? 0
        delayed = metrics.delayed
        published = metrics.arrivalRate ?? 0
        acknowledged = metrics.finishRate ?? 0
        delivered = metrics.deliveryRate ?? 0
        growth = metrics.growthRate ?? 0

        celeryConsumers = celery.workers[name] ?? []
        consumers = (metrics.consumers ?? 0) + celeryConsumers.count
        let isForTasks = !QueueNaming.isInternal(name) && !isDeadLetters
        knowsConsumers = !isForTasks || celery.knowsAll(of: name)

        // Only Chard's workers record their deliveries and acknowledgements in Redis.
        let hasOnlyChardWorkers = knowsConsumers && celeryConsumers.isEmpty
        knowsRates = hasOnlyChardWorkers && metrics.finishRate != nil
        let mayCeleryHoldMessages = !hasOnlyChardWorkers || celery.formerQueues.contains(name)
        knowsUnacknowledged = !mayCeleryHoldMessages || metrics.uncounted?.maxHeld == 0

        if isForTasks, let wait = metrics.observedWait {
            oldest = time - wait
            oldestIsAtLeast = true
        }
    }
}

extension RedisServerState {
    /// The conditions that make Redis reject new messages.
    package var alarms: [(text: String, advice: String)] {
        var alarms: [(text: String, advice: String)] = []
        if isFull { alarms.append(("Redis is out of memory", "Raise maxmemory, or add workers to empty the queues.")) }
        if cannotSave { alarms.append(("Redis cannot save to disk", "Check its log, and the free space on its disk.")) }
        return alarms
    }

    /// The memory in use and its limit, such as `1.2 GB of 2 GB`.
    package var memoryText: String? {
        guard let memoryUsed else { return nil }
        guard let memoryLimit else { return Format.bytes(memoryUsed) }
        return "\(Format.bytes(memoryUsed)) of \(Format.bytes(memoryLimit))"
    }
}
