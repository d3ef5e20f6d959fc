import CeleryWorker

/// Excludes the tasks that more replicas cannot help with: those of a paused queue, those parked for a limit, and those
/// that wait for a server.
enum HoldGauge {
    /// Adds the paused and parked tasks of a service's queues to its sample.
    ///
    /// - Parameters:
    ///   - names: The queues of the service.
    ///   - all: The queues of the virtual host, by name.
    ///   - paused: The queues that are paused as a whole.
    ///   - heldUp: The queues whose whole backlog waits for a server.
    ///   - backlogs: The holding queues whose tasks wait only for a worker.
    /// - Returns: The holding queues and turn queues that were counted as backlog.
    @discardableResult
    static func add(
        _ names: [String],
        of all: [String: QueueMetrics],
        paused: Set<String>,
        heldUp: Set<String> = [],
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

        var pausedTasks = 0.0
        var parkedTasks = 0.0
        for name in names {
            let holding = holdingQueues(of: name, in: all)
            let backlogQueues = holding.intersection(backlogs)
            let turnQueue = ParkedMessage.turns(of: name)
            let held = holding.subtracting(backlogs).reduce(0) { $0 + ready($1) }
            let waitingForWorker = backlogQueues.reduce(ready(turnQueue)) { $0 + ready($1) }
            if paused.contains(name) {
                pausedTasks += ready(name) + held + waitingForWorker
                continue
            }
            if heldUp.contains(name) {
                parkedTasks += ready(name) + held + waitingForWorker
                continue
            }

            parkedTasks += held
            sample.queueLength? += waitingForWorker
            counted += (backlogQueues + [turnQueue]).compactMap { all[$0] }
            // The broker counts a parked task as finished.
            let growth = backlogQueues.reduce(0) { $0 + (all[$1]?.growthRate ?? 0) }
            sample.finishRate = sample.finishRate.map { max(0, $0 - growth) }
        }

        if let uncounted {
            sample.missing.append("the broker has not counted the messages of \(uncounted) yet")
        } else {
            sample.paused = pausedTasks
            sample.parked = parkedTasks
        }
        return counted
    }

    /// The names of a queue's holding queues that exist.
    private static func holdingQueues(of name: String, in all: [String: QueueMetrics]) -> Set<String> {
        let candidates = (0..<HoldLimits.holdingQueues).lazy.map { ParkedMessage.holdingQueue($0, of: name) }
        let numbered = candidates.prefix { all[$0] != nil }
        // Without Redis, the holding queues of rate limits have digests for numbers.
        let prefix = "\(ParkedMessage.holdingQueuePrefix)\(name)."
        let others = all.keys.filter { $0.hasPrefix(prefix) && Int($0.dropFirst(prefix.count)) != nil }
        return Set(numbered).union(others)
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
