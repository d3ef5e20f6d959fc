import CeleryWorker

/// Which process an alert is about: some want to hear of some only.
package struct AlertTopic: Sendable, Hashable, Codable {
    /// What the process is called.
    package var process: String
    package var project: String?

    package init(process: String, project: String?) { (self.process, self.project) = (process, project) }
}

/// Which alerts somebody is told of.
package struct AlertAudience: Sendable, Hashable {
    /// Names of rules; nil: all but `others`.
    package var rules: Set<String>?
    /// Rules that are looked at for somebody else.
    var others: Set<String> = []
    /// Names of processes, with `*`; empty: all, and alerts that are about none.
    package var processes: [GlobPattern] = []
    /// Likewise.
    package var projects: Set<String> = []

    func hears(of rule: String) -> Bool { rules?.contains(rule) ?? !others.contains(rule) }

    func wants(_ rule: String, _ topic: AlertTopic?) -> Bool {
        guard hears(of: rule) else { return false }
        let isProcess =
            processes.isEmpty || topic.map { topic in processes.contains { $0.matches(topic.process) } } ?? false
        return isProcess && (projects.isEmpty || topic?.project.map(projects.contains) ?? false)
    }
}

/// A notifier, and what it is told.
struct AlertReceiver: Sendable {
    let notifier: any AlertNotifier
    /// Of several that go the same way each has its own.
    let name: String
    var audience = AlertAudience()
}
