import ChardAlerts
import ChardHistory
import ChardMonitorModel

/// The tasks before and after a task, for its page.
enum TaskRelatives {
    /// At most this many members and children are listed. The workflow's page has the others.
    private static let maxListed = 10

    static func of(_ task: TaskRecord, _ monitor: Monitor, now: Double) async throws -> [RunRelative] {
        func relative(_ relation: String, _ id: String, _ record: TaskRecord?, name: String? = nil) -> RunRelative {
            RunRelative(
                relation: relation,
                relativeLink: RunLink(record?.name ?? name ?? id, "/tasks/\(Format.path(id))"),
                relativeState: record.map { monitor.state(of: $0, now: now) }
            )
        }

        var named: [(relation: String, id: String)] = []
        let members = try await monitor.history.members(ofChord: task.id, limit: maxListed)
        if let culprit = culprit(task), !members.contains(where: { $0.id == culprit }) {
            named.append(("failed member", culprit))
        }
        if members.isEmpty {
            // The root of a step is its process, which is not a task.
            if let root = task.rootID, root != task.id, root != task.parentID, !task.isProcessStep {
                named.append(("root", root))
            }
            if let parent = task.parentID, parent != task.id { named.append(("parent", parent)) }
        }

        var relatives = members.map { relative("member", $0.id, $0) }
        for (relation, id) in named { relatives.append(relative(relation, id, try await monitor.history.task(id))) }
        if let body = task.chordID {
            relatives.append(relative("followed by", body, try await monitor.history.task(body), name: task.chordTask))
        }

        let children = try await monitor.history.children(of: task, limit: maxListed)
            .filter { $0.id != task.chordID && $0.name != "chard.process.done" }
        return relatives + children.map { relative("child", $0.id, $0) }
    }

    /// The member that kept a chord's body from running, from Celery's `ChordError("Dependency ID raised …")`.
    private static func culprit(_ task: TaskRecord) -> String? {
        task.exception?.firstMatch(of: /Dependency ([0-9a-f-]{36}) raised/).map { String($0.1) }
    }
}
