/// Derives rates and waiting times by comparing readings. It has no clock, because the time comes with each reading.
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

        /// Keeps only as many counts as are needed to span the window.
        mutating func dropOutdatedCounts(before new: Counts) {
            // The queue was deleted, or the server has lost its data.
            if new.finished < counts.last?.finished ?? 0 { counts = [] }
            while counts.count > 1, new.time - counts[1].time >= RedisQueueTrends.window { counts.removeFirst() }
        }

        mutating func updateHeads(_ hashes: [String: Int], at now: Double) {
            let earlier = exchange(&heads, with: [:])
            for (list, hash) in hashes {
                if let head = earlier[list], head.hash == hash {
                    heads[list] = head
                } else {
                    heads[list] = (hash, now)
                }
            }
        }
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
            metrics.ready = queue.ready
            metrics.unacknowledged = queue.held
            metrics.consumers = queue.consumers
            metrics.delayed = queue.delayed
            metrics.uncounted = .init()
            guard let ready = queue.ready else { return metrics }

            var trend = earlier[queue.name] ?? Trend()
            let counts = Counts(time: now, ready: ready, held: queue.held, finished: queue.finished)
            trend.dropOutdatedCounts(before: counts)
            if let oldest = trend.counts.first, now - oldest.time >= Self.shortestWindow {
                Self.setRates(of: &metrics, from: oldest, to: counts)
            }
            trend.counts.append(counts)

            trend.updateHeads(queue.heads, at: now)
            if ready > 0 { metrics.observedWait = trend.heads.values.reduce(queue.overdue) { max($0, now - $1.since) } }
            trends[queue.name] = trend
            return metrics
        }
    }

    private static func setRates(of metrics: inout QueueMetrics, from old: Counts, to new: Counts) {
        func rate(_ count: Int) -> Double { Double(count) / (new.time - old.time) }

        let finishRate = rate(new.finished - old.finished)
        let growthRate = rate(new.ready + new.held - old.ready - old.held)
        metrics.finishRate = finishRate
        metrics.arrivalRate = max(0, finishRate + growthRate)
        metrics.deliveryRate = max(0, finishRate + rate(new.held - old.held))
        metrics.uncounted?.growthRate = growthRate
    }
}
