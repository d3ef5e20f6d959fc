import CeleryWorker

/// Excludes the tasks that more replicas cannot help with: those of a paused queue, and those parked for a limit.
enum HoldGauge {
    /// - Parameters:
    ///   - all: The queues of the virtual host, by name.
    ///   - paused: The queues that are paused as a whole.
    ///   - backlogs: The holding queues whose tasks wait only for a worker.
    /// - Returns: The holding queues and turn queues that it has counted as backlog.
    @discardableResult
    static func add(
        _ names: [String],
        of all: [String: QueueMetrics],
        paused: Set<String>,
        backlogs: Set<String> = [],
        to sample: inout ServiceSample
    ) -> [QueueMetrics] {
        var uncounted: String?
        var counted: [QueueMetrics] = []
        // A queue that does not exist is empty. One that exists may not have been counted yet.
        func ready(_ name: String) -> Double {
            if let queue = all[name], queue.ready == nil { uncounted = name }
            return Double(all[name]?.ready ?? 0)
        }
        var stopped = 0.0
        var parked = 0.0
        for name in names {
            let rooms = (0..<HoldLimits.holdingQueues).lazy.map { ParkedMessage.holdingQueue($0, of: name) }.prefix {
                all[$0] != nil
            }
            // Without Redis, the holding queues of rate limits have digests for numbers.
            let prefix = "\(ParkedMessage.holdingQueuePrefix)\(name)."
            let others = all.keys.filter { $0.hasPrefix(prefix) && Int($0.dropFirst(prefix.count)) != nil }
            let holding = Set(rooms).union(others)
            let held = holding.subtracting(backlogs).reduce(0) { $0 + ready($1) }
            let turns = holding.intersection(backlogs).reduce(ready(ParkedMessage.turns(of: name))) { $0 + ready($1) }
            if paused.contains(name) {
                stopped += ready(name) + held + turns
            } else {
                parked += held
                // These only need a worker.
                sample.queueLength? += turns
                counted += (holding.intersection(backlogs) + [ParkedMessage.turns(of: name)]).compactMap { all[$0] }
                // The broker counts a parked task as finished.
                let growth = holding.intersection(backlogs).reduce(0) { $0 + (all[$1]?.growthRate ?? 0) }
                sample.finishRate = sample.finishRate.map { max(0, $0 - growth) }
            }
        }
        if let uncounted {
            sample.missing.append("the broker has not counted the messages of \(uncounted) yet")
        } else {
            (sample.paused, sample.parked) = (stopped, parked)
        }
        return counted
    }

    /// Adds the messages that workers have fetched and not acknowledged.
    static func addFetched(_ names: [String], of all: [String: QueueMetrics], to sample: inout ServiceSample) {
        let queues = names.compactMap { all[$0] }
        let counts = queues.compactMap(\.unacknowledged)
        if counts.count == queues.count {
            sample.held = Double(counts.reduce(0, +))
        } else if sample.missing.isEmpty {
            sample.missing.append("the broker has not counted the unacknowledged messages yet")
        }
    }
}
