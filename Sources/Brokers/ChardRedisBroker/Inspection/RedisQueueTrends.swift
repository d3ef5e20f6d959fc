/// Derives rates and waiting times by comparing readings. Pure: the time comes with each reading.
struct RedisQueueTrends: Sendable {
    private struct Counts {
        var time: Double
        var ready: Int
        var held: Int
        var finished: Int
    }

    private struct Trend {
        /// The oldest first.
        var counts: [Counts] = []
        /// For each list, its next message and when that was first seen there.
        var heads: [String: (hash: Int, since: Double)] = [:]
    }

    /// Rates are averages over at least about 10 s, as on RabbitMQ.
    private static let window = 9.5
    /// Workers add to their counters every two seconds.
    private static let shortestWindow = 2.0

    private var trends: [String: Trend] = [:]

    /// - Parameter now: In seconds, on a monotonic clock.
    mutating func add(_ queues: [RedisReading.Queue], at now: Double) -> [QueueMetrics] {
        let earlier = exchange(&trends, with: [:])
        return queues.map { queue in
            var metrics = QueueMetrics(name: queue.name)
            (metrics.ready, metrics.unacknowledged, metrics.consumers) = (queue.ready, queue.held, queue.consumers)
            metrics.delayed = queue.delayed
            metrics.uncounted = .init()
            guard let ready = queue.ready else { return metrics }
            var trend = earlier[queue.name] ?? Trend()
            // The queue was deleted, or the server has lost its data.
            if queue.finished < trend.counts.last?.finished ?? 0 { trend.counts = [] }
            while trend.counts.count > 1, now - trend.counts[1].time >= Self.window { trend.counts.removeFirst() }
            if let then = trend.counts.first, now - then.time >= Self.shortestWindow {
                func rate(_ count: Int) -> Double { Double(count) / (now - then.time) }
                let finished = rate(queue.finished - then.finished)
                let growth = rate(ready + queue.held - then.ready - then.held)
                metrics.finishRate = finished
                metrics.arrivalRate = max(0, finished + growth)
                metrics.deliveryRate = max(0, finished + rate(queue.held - then.held))
                metrics.uncounted?.growthRate = growth
            }
            trend.counts.append(Counts(time: now, ready: ready, held: queue.held, finished: queue.finished))
            let seen = exchange(&trend.heads, with: [:])
            for (list, hash) in queue.heads {
                trend.heads[list] = seen[list].flatMap { $0.hash == hash ? $0 : nil } ?? (hash, now)
            }
            if ready > 0 { metrics.observedWait = trend.heads.values.reduce(queue.overdue) { max($0, now - $1.since) } }
            trends[queue.name] = trend
            return metrics
        }
    }
}
