import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardMonitorModel

extension FindingRules {
    /// What the pause of a queue and a pause of tasks have in common. Times are seconds since 1970.
    private struct PauseFacts {
        var who: String
        var reason: String
        var since: Double
        var until: Double?
    }

    private static let maxPauseTextLength = 200

    /// One finding for each pause, with its Resume button. The pause that holds the most tasks comes first.
    ///
    /// - Parameter ignoring: The Celery workers that do not obey a pause.
    static func pauses(
        queues: [PausedQueue],
        held: HeldCounts,
        broker: BrokerPicture,
        ignoring: (Pause) -> IgnoredPause? = { _ in nil }
    ) -> [Finding] {
        let ofQueues = queues.map { queuePause($0, broker: broker) }
        let ofTasks = held.pauses.filter { !$0.pause.isOfWholeQueue }.map { paused in
            taskPause(paused.pause, holding: paused.queues, ignored: ignoring(paused.pause))
        }
        return (ofQueues + ofTasks).sorted { ($1.messages, $0.text) < ($0.messages, $1.text) }
    }

    private static func queuePause(_ paused: PausedQueue, broker: BrokerPicture) -> Finding {
        pause(
            "queue \(paused.queue)",
            holding: [paused.queue: broker.queue(paused.queue)?.ready ?? 0],
            details: PauseFacts(who: paused.who, reason: paused.reason ?? "", since: paused.since, until: paused.until),
            link: "/queues/\(Format.path(paused.queue))",
            fix: .init(
                fixTitle: "Resume",
                fixPath: "/actions/\(ResumeQueue.name)",
                fixField: "queue",
                fixValue: paused.queue
            )
        )
    }

    private static func taskPause(_ paused: Pause, holding: [String: Int], ignored: IgnoredPause?) -> Finding {
        let subject = paused.task == nil ? "tasks \(paused.subject)" : String(paused.subject.trimmingPrefix("tasks "))
        var finding = pause(
            subject,
            holding: holding,
            details: PauseFacts(
                who: paused.who,
                reason: paused.reason,
                since: paused.since.secondsSince1970,
                until: paused.until?.secondsSince1970
            ),
            link: Section.flow.path,
            fix: .init(
                fixTitle: "Resume",
                fixPath: "/actions/\(ResumeTasks.name)",
                fixField: "pause",
                fixValue: paused.id
            )
        )
        guard let ignored else { return finding }

        if ignored.isCertain {
            finding.severity = .warning
            finding.text =
                "The pause of \(Format.short(subject, maxPauseTextLength)) does not stop \(list(ignored.workers))."
            finding.advice = "Celery workers ignore a pause of tasks. Pause the whole queue instead. \(finding.advice)"
        } else {
            finding.advice += " \(ignored.text)"
        }
        return finding
    }

    /// - Parameter holding: The number of tasks that the pause holds, by queue.
    private static func pause(
        _ subject: String,
        holding: [String: Int],
        details: PauseFacts,
        link: String,
        fix: Finding.Fix
    ) -> Finding {
        let count = holding.values.reduce(0, &+)
        let subject = Format.short(subject, maxPauseTextLength)
        let who = details.who.isEmpty ? "Paused" : "Paused by \(details.who)"
        let reason = details.reason.isEmpty ? "" : ": \(Format.short(details.reason, maxPauseTextLength))"
        let end = details.until.map { "It ends \(Format.ago(Format.now - $0))." } ?? "It lasts until you resume it."
        let effect = count == 0 ? "is active" : "holds \(Format.number(count, "task"))"
        return Finding(
            severity: count == 0 ? .note : .warning,
            text: "A pause of \(subject) \(effect).",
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
    /// The findings about pauses. They are never cached, so that the page after Resume no longer shows the pause.
    var pauseFindings: [Finding] {
        FindingRules.pauses(
            queues: Array(broker.paused.all.values),
            held: holds.current,
            broker: broker.picture,
            ignoring: ignoring
        )
    }

    /// The online Celery workers that may run tasks despite a pause, or nil if there are none. A pause of a whole queue
    /// stops them too.
    func ignoring(_ pause: Pause) -> IgnoredPause? {
        guard !pause.isOfWholeQueue else { return nil }
        let reports = inspector.known
        let online = fleet.workers.filter { worker in
            guard worker.isAlive else { return false }
            guard let queue = pause.queue, let consumed = reports[worker.name]?.queueNames else { return true }
            return consumed.contains(queue)
        }
        let celery = online.filter { worker in
            if worker.isCelery { return true }
            guard let report = reports[worker.name] else { return false }
            return report.stats != nil && !report.isChard
        }
        guard !celery.isEmpty else { return nil }

        let pattern = GlobPattern(pause.task ?? "*")
        let running = work.workers(running: pattern.matches).intersection(celery.map(\.name))
        return IgnoredPause(
            workers: running.isEmpty ? celery.map(\.name) : running.sorted(),
            isCertain: !running.isEmpty || celery.count == online.count
        )
    }
}

/// The Celery workers that run paused tasks, because they do not read Chard's pauses.
struct IgnoredPause: Sendable {
    var workers: [String]
    /// Whether the workers are known to run such tasks. If not, they may never receive one.
    var isCertain: Bool

    var text: String { "Celery workers ignore this pause: \(FindingRules.list(workers))." }
}
