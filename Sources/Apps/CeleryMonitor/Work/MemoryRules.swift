import ChardAlerts
import ChardMonitorModel

/// Names the tasks that leak memory, or for whose memory child processes are killed. It reads no clock and does no I/O.
enum MemoryRules {
    private static let maxFindings = 10

    /// One finding for each task name: those with the most kills first, then the largest leaks.
    static func findings(_ memory: ChildMemory) -> [Finding] {
        // A single SIGKILL may have been sent by a person.
        let killsByName = Dictionary(grouping: memory.kills) { $0.culprit?.name ?? $0.victim.name }
            .filter { _, kills in memory.kills.count > 1 || kills.contains(where: \.isForMemory) }
        let ofKills = killsByName.sorted { ($1.value.count, $0.key) < ($0.value.count, $1.key) }.compactMap(finding)

        let leaks = memory.streaks.filter { scope, streak in streak.isLeak && killsByName[scope.name] == nil }
        let largestLeaks = Dictionary(grouping: leaks, by: \.key.name).values.compactMap { leaksOfName in
            leaksOfName.max { $0.value.bytes < $1.value.bytes }
        }
        let ofLeaks = largestLeaks.sorted { ($1.value.bytes, $0.key.name) < ($0.value.bytes, $1.key.name) }
            .map { scope, streak in finding(scope.name, leak: streak) }

        return Array((ofKills + ofLeaks).prefix(maxFindings))
    }

    private static func finding(_ name: String, leak: ChildMemory.Streak) -> Finding {
        Finding(
            severity: .warning,
            text: "Task \(name) leaks about \(Format.bytes(leak.bytes / leak.runs)) per run.",
            advice:
                "\(Format.count(leak.grew)) of its last \(Format.number(leak.runs, "run")) left their child process "
                + "larger, by \(Format.bytes(leak.bytes)) in all. Until it is fixed, set worker_max_memory_per_child.",
            link: TaskNamePage.link(name),
            alert: AlertKey(rule: TaskMemoryRule.name, subject: name),
            seen: leak.first
        )
    }

    private static func finding(_ name: String, kills: [ChildMemory.Kill]) -> Finding? {
        guard let last = kills.last(where: { $0.culprit != nil }) ?? kills.last else { return nil }
        let children = kills.count == 1 ? "A child process was" : "\(Format.count(kills.count)) child processes were"
        let killed = kills.contains(where: \.isForMemory) ? "killed for memory" : "killed, probably for memory"
        let workers = FindingRules.list(Set(kills.map(\.victim.worker)).sorted())
        let size = last.victim.usage?.memory.map { " at \(Format.bytes($0))" } ?? ""
        let victim = "The last one, on \(last.victim.worker), ran \(last.victim.name) when it was killed\(size)."

        let text: String
        let advice: String
        if let culprit = last.culprit, culprit.reason == .leak {
            text = "\(children) \(killed): task \(name) leaks."
            advice =
                "\(victim) Earlier runs of \(name) had grown it by \(Format.bytes(culprit.bytes)). Until the leak is "
                + "fixed, set worker_max_memory_per_child."
        } else if let culprit = last.culprit {
            text = "\(children) \(killed): task \(name) took \(Format.bytes(culprit.bytes))."
            advice = "\(victim) Make \(name) use less, or give \(workers) more memory or fewer slots."
        } else {
            text = "\(children) \(killed), while running \(name)."
            advice = "\(victim) Another task may have used the memory. Check the memory limit of \(workers)."
        }

        var finding = Finding(
            severity: .warning,
            text: text,
            advice: advice,
            link: TaskNamePage.link(name),
            alert: AlertKey(rule: TaskMemoryRule.name, subject: name),
            seen: kills.first?.victim.time,
            explains: [DeadLettersRule.name, WorkerMemoryRule.name]
        )
        finding.example = last.victim.id
        return finding
    }
}
