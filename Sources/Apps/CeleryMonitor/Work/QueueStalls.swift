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
        /// The queues with a task that has a rate limit.
        var limited: Set<String> = []
    }

    /// A queue whose tasks wait although a worker has room.
    private struct Wait: Sendable {
        /// When the queue was last seen to move, in seconds since 1970.
        var since: Double
        /// How many tasks waited at the last sample.
        var ready: Int
    }

    private static let maxFindings = 20

    private var waits: [String: Wait] = [:]

    /// Adds a sample, and returns a finding for each stalled queue.
    ///
    /// - Parameter threshold: The seconds after which a queue counts as stalled.
    mutating func update(_ sample: Sample, activity: Activity, threshold: Double, now: Double) -> [Finding] {
        let previousWaits = exchange(&waits, with: [:])
        guard sample.broker.problem == nil || sample.broker.isPartial else { return [] }

        var findings: [Finding] = []
        for queue in sample.broker.queues where Self.shouldMove(queue, in: sample) {
            let workers = Self.consumers(of: queue, in: sample)
            guard !workers.isEmpty, !Self.isBusy(workers, with: queue, in: sample) else { continue }

            var wait = Wait(since: now, ready: queue.ready)
            if let previous = previousWaits[queue.name], queue.ready >= previous.ready {
                let mayHaveMoved = Self.mayHaveMoved(queue, workers: workers, in: sample, activity: activity)
                if !mayHaveMoved { wait.since = previous.since }
            }
            waits[queue.name] = wait

            if now - wait.since >= threshold {
                findings.append(Self.finding(queue, workers: workers.map(\.name), since: wait.since, now: now))
            }
        }
        return Array(findings.prefix(Self.maxFindings))
    }

    /// Whether a queue has waiting tasks and consumers, and nothing holds its tasks back on purpose.
    private static func shouldMove(_ queue: QueuePicture, in sample: Sample) -> Bool {
        guard queue.ready > 0, queue.consumers > 0, !queue.isPaused else { return false }
        return !QueueNaming.isInternal(queue.name) && !queue.isDeadLetters && !sample.limited.contains(queue.name)
    }

    /// The online workers that have reported that they consume a queue.
    private static func consumers(of queue: QueuePicture, in sample: Sample) -> [WorkerStatus] {
        sample.workers.filter { worker in
            guard worker.isAlive, let queueNames = sample.reports[worker.name]?.queueNames else { return false }
            return queueNames.contains(queue.name)
        }
    }

    /// Whether running tasks explain the wait. `StuckRules` reports those that take too long.
    private static func isBusy(_ workers: [WorkerStatus], with queue: QueuePicture, in sample: Sample) -> Bool {
        let tasks = workers.map { worker in sample.running.filter { $0.worker == worker.name } }
        if tasks.joined().contains(where: { $0.queue == nil || $0.queue == queue.name }) { return true }
        return zip(workers, tasks).allSatisfy { worker, tasks in
            guard let slots = WorkerStats(sample.reports[worker.name]).slots else { return false }
            return tasks.count >= slots
        }
    }

    /// Whether a worker may have taken a task from the queue since the last sample.
    private static func mayHaveMoved(
        _ queue: QueuePicture,
        workers: [WorkerStatus],
        in sample: Sample,
        activity: Activity
    ) -> Bool {
        if activity.queues.contains(queue.name) || queue.delivered > 0 || queue.acknowledged > 0 { return true }
        // Without events, a long task may be running unseen.
        if workers.contains(where: { $0.areEventsOn != true && $0.active != 0 }) { return true }
        // RabbitMQ can be set to measure no rates, so zero counts only beside another queue's rate.
        if queue.knowsRates, sample.broker.queues.contains(where: { $0.delivered > 0 }) { return false }
        // Redis shows whether one message has stayed at the front.
        if sample.broker.redis != nil, let oldest = queue.oldest { return sample.broker.time - oldest < 1 }
        return workers.contains { activity.workers.contains($0.name) || $0.areEventsOn == false }
    }

    private static func finding(_ queue: QueuePicture, workers: [String], since: Double, now: Double) -> Finding {
        let verb = workers.count == 1 ? "consumes" : "consume"
        let duration = Format.duration((now - since).rounded())
        return Finding(
            severity: .warning,
            text: "Queue \(queue.name) is stalled with \(Format.number(queue.ready, "waiting task")).",
            advice: "\(FindingRules.list(workers)) \(verb) it, but none of its tasks has started for \(duration). "
                + "Check the worker logs and rate limits.",
            link: FindingRules.link(queue.name),
            alert: AlertKey(rule: QueueStalledRule.name, subject: queue.name),
            messages: queue.ready,
            since: since,
            queues: [queue.name]
        )
    }
}
