import CeleryWorker
import ChardAdmin
import ChardMonitorModel

/// Messages that nobody takes.
package enum OldestMessageRule: AlertRule {
    package static let name = "oldest-message"
    package static let summary =
        "Age of a queue's oldest message, including paused tasks. Without timestamps, a lower bound."
    package static let unit = AlertUnit.seconds
    package static let defaults = AlertRuleSettings(threshold: 300, hold: 60, severity: .warning)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasBroker || inputs.isAMQPEnough && inputs.held.time > 0 else { return nil }
        return inputs.taskQueues.compactMap { queue in
            if let paused = paused(queue, inputs, settings) { return paused }
            guard let oldest = queue.oldest else { return nil }
            let age = max(0, inputs.now - oldest)
            return AlertReading(
                subject: queue.name,
                value: age,
                level: level(age, settings, isDraining: queue.backlog?.isDraining == true),
                text: "the oldest message in \(queue.name) has waited for \(queue.oldestIsAtLeast ? "at least " : "")"
                    + Format.duration(age),
                advice: advice(queue, inputs)
            )
        }
    }

    /// More workers help only if the present ones are working.
    private static func advice(_ queue: QueuePicture, _ inputs: AlertInputs) -> String {
        if queue.isPaused { return "resume the queue" }
        if let advice = inputs.held.serverAdvice(for: queue.name) { return advice }
        if let cause = inputs.work.first(where: { $0.queues.contains(queue.name) }) { return cause.text }
        if queue.backlog?.isGrowing == true { return "the backlog grows; unless workers are stuck, add some" }
        return "check whether this queue's workers are stuck; if they are only busy, add workers"
    }

    /// Nil unless a pause holds the queue's oldest task.
    private static func paused(_ queue: QueuePicture, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> AlertReading? {
        guard let held = inputs.held.oldestPause(in: queue.name), var since = held.holdingSince else { return nil }
        if let oldest = queue.oldest, oldest < since {
            guard held.pause.isOfWholeQueue else { return nil }
            since = oldest
        }
        let age = max(0, inputs.now - since)
        return AlertReading(
            subject: queue.name,
            value: age,
            level: AlertReading.above(settings.threshold, age),
            text: "\(queue.name) has \(Format.number(inputs.held[queue.name].paused, "paused task")); the oldest has "
                + "waited for at least \(Format.duration(age))",
            advice: "resume \(held.pause.subject) on the Pauses and limits page, or run chard resume \(held.pause.id)"
        )
    }

    /// How long messages without a time have waited is counted anew after a while without a monitor.
    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        if inputs.held[subject].paused > 0 { return inputs.watched >= settings.threshold }
        guard let queue = inputs.broker.queue(subject), queue.ready > 0 else { return true }
        return inputs.watched >= settings.threshold || queue.oldest != nil && !queue.oldestIsAtLeast
    }
}

extension HeldCounts {
    /// An alert's advice for a queue whose tasks wait for a server. Nil if they wait for none.
    func serverAdvice(for queue: String) -> String? {
        guard let bottleneck = bottlenecks[queue]?.first else { return nil }
        return "\(bottleneck.server) is \(bottleneck.cause.rawValue): \(bottleneck.remedy); more workers will not help"
    }

    /// The pause that has held tasks of the queue for the longest time.
    fileprivate func oldestPause(in queue: String) -> Paused? {
        pauses.filter { $0.queues[queue] ?? 0 > 0 }.min { $0.holdingSince ?? .infinity < $1.holdingSince ?? .infinity }
    }
}
