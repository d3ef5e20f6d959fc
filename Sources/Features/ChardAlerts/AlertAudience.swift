import CeleryWorker

/// The durable process that an alert is about, for subscriptions to filter by.
package struct AlertTopic: Sendable, Hashable, Codable {
    /// The name of the process.
    package var process: String
    package var project: String?

    package init(process: String, project: String?) {
        self.process = process
        self.project = project
    }
}

/// Selects the alerts that a receiver gets.
package struct AlertAudience: Sendable, Hashable {
    /// The names of the selected rules. Nil selects all rules except `others`.
    package var rules: Set<String>?
    /// Rules that are enabled only for other receivers.
    var others: Set<String> = []
    /// Patterns of process names. An empty list matches all alerts, also those that are not about a process.
    package var processes: [GlobPattern] = []
    /// The selected projects. An empty set matches all alerts.
    package var projects: Set<String> = []

    func includes(_ rule: String) -> Bool { rules?.contains(rule) ?? !others.contains(rule) }

    /// Whether the receiver gets an alert of this rule about this topic.
    func wants(_ rule: String, _ topic: AlertTopic?) -> Bool {
        includes(rule) && matchesProcess(of: topic) && matchesProject(of: topic)
    }

    private func matchesProcess(of topic: AlertTopic?) -> Bool {
        guard !processes.isEmpty else { return true }
        guard let topic else { return false }
        return processes.contains { $0.matches(topic.process) }
    }

    private func matchesProject(of topic: AlertTopic?) -> Bool {
        guard !projects.isEmpty else { return true }
        guard let project = topic?.project else { return false }
        return projects.contains(project)
    }
}

/// A notifier with its selection of alerts.
struct AlertReceiver: Sendable {
    let notifier: any AlertNotifier
    /// The receiver's name, which is unique even among notifiers of one kind.
    let name: String
    var audience = AlertAudience()
}
