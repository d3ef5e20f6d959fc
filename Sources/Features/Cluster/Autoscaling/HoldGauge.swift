import CeleryWorker

/// Excludes the tasks that more replicas cannot help with: those of a paused queue, and parked ones.
enum HoldGauge {
    /// - Parameters:
    ///   - all: The queues of the virtual host, by name.
    ///   - paused: The queues that are paused as a whole.
    static func add(
        _ names: [String],
        of all: [String: QueueMetrics],
        paused: Set<String>,
        to sample: inout ServiceSample
    ) {
        func ready(_ name: String) -> Double { Double(all[name]?.ready ?? 0) }
        var (stopped, parked) = (0.0, 0.0)
        for name in names {
            let rooms = (0..<HoldLimits.holdingQueues).lazy.map { ParkedMessage.holdingQueue($0, of: name) }.prefix {
                all[$0] != nil
            }
            let (held, turns) = (rooms.reduce(0) { $0 + ready($1) }, ready(ParkedMessage.turns(of: name)))
            if paused.contains(name) {
                stopped += ready(name) + held + turns
            } else {
                parked += held
                // These have a slot and only need a worker.
                sample.queueLength? += turns
            }
        }
        (sample.paused, sample.parked) = (stopped, parked)
    }
}
