import ChardMonitorModel

/// Measures how long tasks have been waiting while none finished. It reads no clock: the time comes with each sample.
struct StallDetector: Sendable {
    /// The totals of all queues and workers at one time.
    struct Sample: Sendable {
        /// Tasks that a connected worker should start. Other rules cover paused queues and those without a consumer.
        var waiting: Int
        /// Tasks in queues that no worker consumes, unless they are paused.
        var unserved: Int
        var running: Int
        /// A sum of the workers' counters. Any change means that a task has ended.
        var ended: Int
        /// Whether the broker sees acknowledgements, which show progress even without events.
        var isAcknowledging: Bool

        init(_ queues: [QueuePicture], _ workers: [WorkerStatus]) {
            let queues = queues.filter { !QueueNaming.isInternal($0.name) && !$0.isDeadLetters }
            unserved = queues.filter { $0.hasNoConsumer && !$0.isPaused }.reduce(0) { $0 + $1.ready }
            let served = queues.filter { $0.consumers > 0 }
            let unpaused = served.filter { !$0.isPaused }

            let alive = workers.filter(\.isAlive)
            running = alive.reduce(0) { $0 + ($1.active ?? 0) }

            // Celery's workers keep tasks with an ETA unacknowledged, so only Chard's prefetched tasks are known to be
            // due.
            let isAllChard = alive.allSatisfy(\.isChard)
            let prefetched = isAllChard ? max(0, unpaused.reduce(0) { $0 + $1.unacknowledged } - running) : 0
            waiting = alive.isEmpty ? 0 : unpaused.reduce(prefetched) { $0 + $1.ready }

            ended = workers.reduce(0) { sum, worker in
                let counts = worker.counts
                return sum &+ counts.succeeded &+ counts.failed &+ counts.retried &+ counts.revoked
                    &+ (worker.processed ?? 0)
            }
            isAcknowledging = served.contains { $0.acknowledged > 0 }
        }
    }

    /// `ended` of the previous sample.
    private var ended: Int?
    /// When the current period without progress began, or nil while no task is waiting.
    private var since: Double?

    /// - Returns: The seconds without progress.
    mutating func update(_ sample: Sample, now: Double) -> Double {
        if sample.waiting == 0 {
            since = nil
        } else if since == nil || sample.ended != ended || sample.isAcknowledging {
            since = now
        }
        ended = sample.ended
        return now - (since ?? now)
    }
}
