import ChardAlerts
import ChardMonitorModel

/// Finds the queues whose workers start none of their waiting tasks. It reads no clock: the time comes with each
/// sample.
struct QueueStalls: Sendable {
    /// Where tasks have been received or started since the last sample.
    struct Activity: Sendable {
        private static let maxNames = 5000

        private(set) var queues: Set<String> = []
        /// The workers that did not report the queue, as Celery's do not.
        private(set) var workers: Set<String> = []

        mutating func add(worker: String, queue: String?) {
            if let queue {
                if queues.count < Self.maxNames { queues.insert(TaskEventReading.cut(queue, to: 255)) }
            } else if workers.count < Self.maxNames {
                workers.insert(TaskEventReading.cut(worker, to: 255))
            }
        }
    }

    /// The state of the broker and the workers at one time.
    struct Sample {
        var broker: BrokerPicture
        var workers: [WorkerStatus]
        var reports: [String: WorkerReport]
        var running: [RunningTask]
        var activity: Activity
        /// The queues with a task that has a rate limit.
        var limited: Set<String> = []
    }

    /// For each queue whose tasks wait although a worker has room: since when, and how many waited at the last sample.
    private var waiting: [String: (since: Double, ready: Int)] = [:]

    /// Adds a sample, and returns a finding for each stalled queue.
    ///
    /// - Parameter threshold: The seconds after which a queue counts as stalled.
    mutating func update(_ sample: Sample, threshold: Double, now: Double) -> [Finding] {
        let before = waiting
        waiting = [:]
        let broker = sample.broker
        guard broker.problem == nil || broker.isPartial else { return [] }

        var findings: [Finding] = []
        for queue in broker.queues where queue.ready > 0 && queue.consumers > 0 && !queue.isPaused {
            guard !QueueNaming.isInternal(queue.name), !queue.isDeadLetters, !sample.limited.contains(queue.name)
            else { continue }
            let workers = sample.workers.filter {
                $0.isAlive && sample.reports[$0.name]?.queueNames?.contains(queue.name) == true
            }
            guard !workers.isEmpty, !Self.isBusy(workers, with: queue, sample) else { continue }

            var since = now
            if let previous = before[queue.name], queue.ready >= previous.ready,
                !Self.mayHaveMoved(queue, workers, sample)
            {
                since = previous.since
            }
            waiting[queue.name] = (since, queue.ready)
            if now - since >= threshold { findings.append(Self.finding(queue, workers.map(\.name), since: since, now)) }
        }
        return Array(findings.prefix(20))
    }

    /// Whether running tasks explain the wait. `StuckRules` reports those that take too long.
    private static func isBusy(_ workers: [WorkerStatus], with queue: QueuePicture, _ sample: Sample) -> Bool {
        let tasks = workers.map { worker in sample.running.filter { $0.worker == worker.name } }
        if tasks.joined().contains(where: { $0.queue == nil || $0.queue == queue.name }) { return true }
        return zip(workers, tasks).allSatisfy { worker, tasks in
            WorkerStats(sample.reports[worker.name]).slots.map { tasks.count >= $0 } ?? false
        }
    }

    /// Whether a worker may have taken a task from the queue since the last sample.
    private static func mayHaveMoved(_ queue: QueuePicture, _ workers: [WorkerStatus], _ sample: Sample) -> Bool {
        if sample.activity.queues.contains(queue.name) || queue.delivered > 0 || queue.acknowledged > 0 { return true }
        // Without events, a long task may be running unseen.
        if workers.contains(where: { $0.areEventsOn != true && $0.active != 0 }) { return true }
        // RabbitMQ can be set to measure no rates, so zero counts only beside another queue's rate.
        if queue.knowsRates, sample.broker.queues.contains(where: { $0.delivered > 0 }) { return false }
        // Redis shows whether one message has stayed at the front.
        if sample.broker.redis != nil, let oldest = queue.oldest { return sample.broker.time - oldest < 1 }
        return workers.contains { sample.activity.workers.contains($0.name) || $0.areEventsOn == false }
    }

    private static func finding(_ queue: QueuePicture, _ workers: [String], since: Double, _ now: Double) -> Finding {
        Finding(
            severity: .warning,
            text: "Queue \(queue.name) is stalled with \(Format.number(queue.ready, "waiting task")).",
            advice:
                "\(FindingRules.list(workers)) consume\(workers.count == 1 ? "s" : "") it, but none of its tasks has "
                + "started for \(Format.duration((now - since).rounded())). Check the worker logs and rate limits.",
            link: FindingRules.link(queue.name),
            alert: AlertKey(rule: QueueStalledRule.name, subject: queue.name),
            messages: queue.ready,
            since: since,
            queues: [queue.name]
        )
    }
}
