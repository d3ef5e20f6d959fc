import ChardAlerts
import ChardMonitorModel

/// Names the tasks that never finish, because they keep being requeued or keep expiring. It reads no clock and does no
/// I/O.
struct UnfinishedRules {
    private typealias Streak = UnfinishedMessages.Streak

    let messages: UnfinishedMessages
    let running: [RunningTask]
    let now: Double

    /// A streak must last this many seconds. A shutdown or a backlog causes a shorter burst.
    private static let minSpan = 40.0
    /// The limit for each of the three kinds of findings.
    private static let maxFindings = 10

    var findings: [Finding] {
        [requeues, expiries, namelessExpiries].flatMap { findings in
            findings.sorted { ($1.messages, $0.text) < ($0.messages, $1.text) }.prefix(Self.maxFindings)
        }
    }

    private var requeues: [Finding] {
        let ofTasks = messages.requeuesByID.values.filter { streak in
            // A streak is over when the next requeue is long overdue, for example after a purge.
            let isCurrent = now - streak.last < max(60, 3 * streak.span / Double(streak.count))
            return streak.count >= 5 && streak.span >= Self.minSpan && isCurrent
        }
        let ofNames = messages.requeuesByName.values.filter { $0.count >= 20 && $0.span >= Self.minSpan }

        return Dictionary(grouping: ofTasks + ofNames, by: \.name).values.compactMap { streaks in
            guard let streak = streaks.max(by: { ($0.count, $0.id) < ($1.count, $1.id) }) else { return nil }
            return finding(
                streak,
                text: "Task \(streak.name) keeps being requeued.",
                advice: "It was requeued \(Format.count(streak.count)) times in \(duration(streak)), most recently "
                    + "by \(streak.worker). It raises Reject(requeue=True), kills its process or exceeds its time "
                    + "limit. Check that worker's log, and fix or revoke the task."
            )
        }
    }

    private var expiries: [Finding] {
        let streaks = messages.expiriesByName.values.filter { streak in
            // Some runs of a periodic task may expire by design, as long as others start.
            let minCount = messages.lastStarts[streak.name] == nil ? 5 : 100
            guard streak.count >= minCount, streak.span >= Self.minSpan, now - streak.last < 300 else { return false }
            return !running.contains { $0.name == streak.name }
        }
        return streaks.map { streak in
            finding(
                streak,
                text: "Task \(streak.name) expires before it starts.",
                advice: "Its last \(Format.count(streak.count)) messages expired, in \(duration(streak)). Compare its "
                    + "expires with its countdown and its waiting time, and check the clocks of producers and workers."
            )
        }
    }

    /// Expiries whose task name is unknown. While the worker also starts tasks, those may have the same name, so the
    /// finding is only a note.
    private var namelessExpiries: [Finding] {
        messages.namelessExpiriesByWorker.values.filter { $0.count >= 10 && $0.span >= Self.minSpan }.map { streak in
            let isSevere = streak.starts == 0 && !running.contains { $0.worker == streak.worker }
            return Finding(
                severity: isSevere ? .warning : .note,
                text: "Tasks expire before they start on \(streak.worker).",
                advice: "\(Format.count(streak.count)) expired in \(duration(streak)), and "
                    + "\(Format.count(streak.starts)) started. To see their names, set task_send_sent_event = True in "
                    + "the apps that send them.",
                link: "/tasks" + Format.query([("state", "REVOKED"), ("worker", streak.worker)]),
                alert: isSevere ? AlertKey(rule: WorkerFailingRule.name, subject: streak.worker) : nil,
                messages: streak.count,
                seen: streak.first
            )
        }
    }

    private func duration(_ streak: Streak) -> String { Format.duration(streak.span.rounded()) }

    private func finding(_ streak: Streak, text: String, advice: String) -> Finding {
        Finding(
            severity: .warning,
            text: text,
            advice: advice,
            link: "/tasks/\(Format.path(streak.id))",
            alert: AlertKey(rule: TaskFailingRule.name, subject: streak.name),
            messages: streak.count,
            seen: streak.first
        )
    }
}
