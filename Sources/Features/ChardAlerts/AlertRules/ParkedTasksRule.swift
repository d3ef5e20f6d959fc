import CeleryWorker
import ChardAdmin
import ChardMonitorModel

/// Reports a backlog behind a concurrency limit, which the depth of the queue does not show.
enum ParkedTasksRule: AlertRule {
    static let name = "parked-tasks"
    static let summary = "Tasks of a queue that are waiting for a concurrency slot"
    static let unit = AlertUnit.messages
    static let defaults = AlertRuleSettings(threshold: 100, hold: 300, severity: .warning)

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasQueues, inputs.held.time > 0, inputs.held.problem == nil else { return nil }
        return inputs.held.queues.sorted { $0.key < $1.key }.compactMap { queue, counts in
            guard let longest = inputs.held.lines.first(where: { $0.queue == queue && $0.reason == .slot }) else {
                return nil
            }
            let count = counts.waitingForSlot
            return AlertReading(
                subject: queue,
                value: Double(count),
                level: AlertReading.above(settings.threshold, Double(count)),
                text: "\(Format.number(count, "task is", "tasks are")) waiting for a concurrency slot in \(queue)",
                advice:
                    "raise the limit of \(longest.task) under Pauses and limits, or check whether its tasks are "
                    + "stuck; more workers will not help"
            )
        }
    }
}
