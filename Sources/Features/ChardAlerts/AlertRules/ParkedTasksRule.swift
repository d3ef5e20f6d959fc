import CeleryWorker
import ChardAdmin
import ChardMonitorModel

/// Reports a backlog behind a concurrency limit or a busy server, which the depth of the queue does not show.
package enum ParkedTasksRule: AlertRule {
    package static let name = "parked-tasks"
    package static let summary = "Tasks of a queue that are waiting for a concurrency slot or a busy server"
    package static let unit = AlertUnit.messages
    package static let defaults = AlertRuleSettings(threshold: 100, hold: 300, severity: .warning)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasQueues, inputs.held.time > 0, inputs.held.problem == nil else { return nil }
        return inputs.held.queues.sorted { $0.key < $1.key }.compactMap { queue, counts in
            if counts.waitingForServer > counts.waitingForSlot, let advice = inputs.held.serverAdvice(for: queue) {
                return reading(counts.waitingForServer, for: "a server", in: queue, advice, settings)
            }
            guard let longest = inputs.held.lines.first(where: { $0.queue == queue && $0.reason == .slot }) else {
                return nil
            }
            let advice =
                "raise the limit of \(longest.task) under Pauses and limits, or check whether its tasks are "
                + "stuck; more workers will not help"
            return reading(counts.waitingForSlot, for: "a concurrency slot", in: queue, advice, settings)
        }
    }

    private static func reading(
        _ count: Int,
        for resource: String,
        in queue: String,
        _ advice: String,
        _ settings: AlertRuleSettings
    ) -> AlertReading {
        AlertReading(
            subject: queue,
            value: Double(count),
            level: AlertReading.above(settings.threshold, Double(count)),
            text: "\(Format.number(count, "task is", "tasks are")) waiting for \(resource) in \(queue)",
            advice: advice
        )
    }
}
