/// A rule that reports the headline's findings about tasks, so that a notification and the page always agree.
package protocol WorkRule: AlertRule {}

extension WorkRule {
    package static var defaults: AlertRuleSettings { AlertRuleSettings(hold: 60, severity: .warning) }

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.isListening else { return nil }
        return inputs.work.compactMap { finding in
            guard let key = finding.alert, key.rule == name else { return nil }
            return AlertReading(
                subject: key.subject,
                value: unit == .seconds ? inputs.now - (finding.since ?? inputs.now) : 1,
                level: .bad,
                text: finding.text.hasSuffix(".") ? String(finding.text.dropLast()) : finding.text,
                advice: finding.advice,
                severityLimit: name == TaskStuckRule.name ? finding.severity : .critical
            )
        }
    }

    /// A monitor that has just started has not yet seen enough runs.
    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        inputs.watched > settings.threshold + 60
    }
}

/// Reports task names that fail often or repeatedly.
package enum TaskFailingRule: WorkRule {
    package static let name = "task-failing"
    package static let summary = "A task fails often, or it keeps failing, retrying, being requeued or expiring"
}

/// Reports tasks that died with their worker.
package enum TaskLostRule: WorkRule {
    package static let name = "task-lost"
    package static let summary = "Tasks died with their worker, and nobody has retried or dismissed them"
}

/// Reports a worker or an app version on which tasks fail unusually often.
package enum WorkerFailingRule: WorkRule {
    package static let name = "worker-failing"
    package static let summary = "A worker or a version of the app fails tasks far more often than the others"
}

/// Reports single runs that take unusually long.
package enum TaskStuckRule: WorkRule {
    package static let name = "task-stuck"
    package static let summary = "Run time of a task that takes far longer than usual, or that blocks a whole worker"
    package static let unit = AlertUnit.seconds
    package static let defaults = AlertRuleSettings(threshold: 30, hold: 60, severity: .critical)
}

/// Reports queues whose consumers start no tasks.
package enum QueueStalledRule: WorkRule {
    package static let name = "queue-stalled"
    package static let summary = "Time for which a queue's workers have started none of its waiting tasks"
    package static let unit = AlertUnit.seconds
    package static let defaults = AlertRuleSettings(threshold: 40, hold: 60, severity: .warning)
}

/// Reports task names whose run time has increased.
package enum TaskSlowRule: WorkRule {
    package static let name = "task-slow"
    package static let summary = "A task is far slower than before, after a deploy or while its queue grows"
}

/// Reports task names that no longer arrive as usual.
package enum TaskMissingRule: WorkRule {
    package static let name = "task-missing"
    package static let summary = "A task that usually arrives at this time has stopped arriving"
}

/// Reports memory leaks and out-of-memory kills.
package enum TaskMemoryRule: WorkRule {
    package static let name = "task-memory"
    package static let summary = "A task leaks memory, or child processes are killed for memory"
}
