import CeleryWorker

/// The durable process that an alert is about, for subscriptions to filter by.
package struct AlertTopic: Sendable, Hashable, Codable {
    /// The name of the process.
    package var process: String
    package var project: String?

    package init(process: String, project: String?) { (self.process, self.project) = (process, project) }
}

/// Selects the alerts that a receiver gets.
package struct AlertAudience: Sendable, Hashable {
    /// Rule names. Nil for all except `others`.
    package var rules: Set<String>?
    /// Rules that are enabled only for other receivers.
    var others: Set<String> = []
    /// Patterns of process names. Empty matches all alerts, also those without a process.
    package var processes: [GlobPattern] = []
    /// Empty matches all.
    package var projects: Set<String> = []

    func includes(_ rule: String) -> Bool { rules?.contains(rule) ?? !others.contains(rule) }

    func wants(_ rule: String, _ topic: AlertTopic?) -> Bool {
        guard includes(rule) else { return false }
        let isProcess =
            processes.isEmpty || topic.map { topic in processes.contains { $0.matches(topic.process) } } ?? false
        return isProcess && (projects.isEmpty || topic?.project.map(projects.contains) ?? false)
    }
}

/// A notifier with its selection of alerts.
struct AlertReceiver: Sendable {
    let notifier: any AlertNotifier
    /// Unique, even among notifiers of one kind.
    let name: String
    var audience = AlertAudience()
}
