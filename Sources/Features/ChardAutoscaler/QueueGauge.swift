import ChardBroker

/// What the broker says of queues.
struct QueueGauge: Sendable {
    /// Since when a queue holds messages and none is finished.
    private var stuckSince: [String: Double] = [:]
    /// When a queue was last seen without messages that wait.
    private var lastEmpty: [String: Double] = [:]

    /// Takes over the sum of the queues of a service.
    ///
    /// - Parameters:
    ///   - all: Of the virtual host, by name.
    ///   - now: Seconds on the clock that never goes back.
    ///   - time: Seconds since 1970.
    mutating func add(
        _ names: [String],
        of all: [String: QueueMetrics],
        to sample: inout ServiceSample,
        now: Double,
        time: Double
    ) {
        let queues = names.compactMap { all[$0] }
        for name in names where all[name] == nil { sample.missing.append("the broker has no queue \(name)") }
        guard queues.count == names.count else { return }
        let waiting = queues.compactMap(\.ready)
        guard waiting.count == names.count else {
            sample.missing.append("the broker has not reported message counts yet")
            return
        }
        sample.queueLength = Double(waiting.reduce(0, +))
        let consumers = queues.compactMap(\.consumers)
        sample.consumers = consumers.count == queues.count ? consumers.reduce(0, +) : nil
        guard queues.allSatisfy({ $0.arrivalRate != nil && $0.finishRate != nil }) else {
            let isMeasured = queues.contains { $0.uncounted != nil }
            sample.missing.append(
                isMeasured ? "message rates have not been measured yet" : "the broker does not collect message rates"
            )
            return
        }
        sample.arrivalRate = queues.reduce(0) { $0 + ($1.arrivalRate ?? 0) }
        sample.finishRate = queues.reduce(0) { $0 + ($1.finishRate ?? 0) }
        sample.oldestMessage = 0
        addAges(of: queues, to: &sample, now: now, time: time)
    }

    /// Raises the sample's age to that of the oldest message in these queues. An unknown age stays unknown.
    mutating func addAges(of queues: [QueueMetrics], to sample: inout ServiceSample, now: Double, time: Double) {
        let ages = queues.map { age(of: $0, finished: $0.finishRate ?? 0, now: now, time: time) }
        sample.oldestMessage = sample.oldestMessage.map { (ages + queues.compactMap(\.observedWait)).reduce($0, max) }
    }

    /// Of the message at the queue's head, where its sender wrote the time. Celery writes none: then it is how long those
    /// that wait now take to be finished, and no longer than it is since none waited.
    private mutating func age(
        of queue: QueueMetrics,
        finished: Double,
        now: Double,
        time: Double
    ) -> Double {
        let waiting = Double(queue.ready ?? 0)
        if waiting == 0 || finished > 0 { stuckSince[queue.name] = nil }
        guard waiting > 0 else {
            lastEmpty[queue.name] = now
            return 0
        }
        if let written = queue.oldestMessage { return max(0, time - written) }
        guard finished <= 0 else { return min(waiting / finished, lastEmpty[queue.name].map { now - $0 } ?? .infinity) }
        let since = stuckSince[queue.name] ?? now
        stuckSince[queue.name] = since
        return now - since
    }
}
