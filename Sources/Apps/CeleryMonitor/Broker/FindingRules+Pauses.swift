import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardMonitorModel

extension FindingRules {
    /// One finding for each pause, with its Resume button. The pause that holds the most tasks comes first.
    static func pauses(queues: [PausedQueue], held: HeldCounts, broker: BrokerPicture) -> [Finding] {
        let ofQueues = queues.map { paused in
            pause(
                "queue \(paused.queue)",
                holding: [paused.queue: broker.queue(paused.queue)?.ready ?? 0],
                details: (paused.who, paused.reason ?? "", paused.since, paused.until),
                link: "/queues/\(Format.path(paused.queue))",
                fix: .init(
                    fixTitle: "Resume",
                    fixPath: "/actions/\(ResumeQueue.name)",
                    fixField: "queue",
                    fixValue: paused.queue
                )
            )
        }
        let ofTasks = held.pauses.filter { !$0.pause.isOfWholeQueue }.map { paused in
            let one = paused.pause
            return pause(
                one.task == nil ? "tasks \(one.subject)" : String(one.subject.trimmingPrefix("tasks ")),
                holding: paused.queues,
                details: (one.who, one.reason, one.since.secondsSince1970, one.until?.secondsSince1970),
                link: Section.flow.path,
                fix: .init(
                    fixTitle: "Resume",
                    fixPath: "/actions/\(ResumeTasks.name)",
                    fixField: "pause",
                    fixValue: one.id
                )
            )
        }
        return (ofQueues + ofTasks).sorted { ($1.messages, $0.text) < ($0.messages, $1.text) }
    }

    private static func pause(
        _ subject: String,
        holding: [String: Int],
        details: (who: String, reason: String, since: Double, until: Double?),
        link: String,
        fix: Finding.Fix
    ) -> Finding {
        let (count, subject) = (holding.values.reduce(0, &+), Format.short(subject, 200))
        let who = details.who.isEmpty ? "Paused" : "Paused by \(details.who)"
        let reason = details.reason.isEmpty ? "" : ": \(Format.short(details.reason, 200))"
        let end = details.until.map { "It ends \(Format.ago(Format.now - $0))." } ?? "It lasts until you resume it."
        return Finding(
            severity: count == 0 ? .note : .warning,
            text: count == 0
                ? "A pause of \(subject) is active." : "A pause of \(subject) holds \(Format.number(count, "task")).",
            advice: "\(who)\(reason). \(end)",
            link: link,
            messages: count,
            since: details.since,
            explains: count == 0 ? [] : [OldestMessageRule.name],
            queues: Set(holding.keys),
            fix: fix
        )
    }
}

extension Monitor {
    /// Never cached, so that the page after Resume no longer shows the pause.
    var pauseFindings: [Finding] {
        FindingRules.pauses(queues: Array(broker.paused.all.values), held: holds.current, broker: broker.picture)
    }
}
