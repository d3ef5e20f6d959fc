import CeleryProtocol
import ChardAlerts
import ChardHTTP
import ChardHistory
import ChardMonitorModel
import ChardRabbitMQManagement

/// The places where the sources disagree, or where something is not as it should be. Pure: the same situation always
/// gives the same findings.
enum FindingRules {
    /// Older answers of workers say nothing about now; seconds.
    static let freshness = 120.0
    /// Clocks that differ by less do not matter; seconds.
    static let tolerableDrift = 5.0

    /// The gravest first.
    static func findings(_ situation: Situation) -> [Finding] {
        let all =
            broker(situation) + nodes(situation) + consumers(situation) + copies(situation) + unacknowledged(situation)
            + pausedQueues(situation) + deadLetters(situation) + control(situation) + silentWorkers(situation)
            + lostWorkers(situation) + events(situation)
            + services(situation) + clocks(situation) + gaps(situation)
        let redis = redisServer(situation) + celeryWorkers(situation)
        return (all + redis).enumerated().sorted { ($1.element.severity, $0.offset) < ($0.element.severity, $1.offset) }
            .map(\.element)
    }

    // MARK: The broker

    static func broker(_ situation: Situation) -> [Finding] {
        guard let problem = situation.broker.problem else { return [] }
        return [
            Finding(
                severity: situation.broker.isPartial ? .note : .critical,
                text: problem,
                advice: situation.broker.advice ?? "",
                link: "/broker",
                alert: AlertKey(rule: BrokerSilentRule.name, subject: "")
            )
        ]
    }

    static func nodes(_ situation: Situation) -> [Finding] {
        situation.broker.nodes.flatMap { node -> [Finding] in
            guard node.running else {
                return [
                    Finding(
                        severity: .critical,
                        text: "Broker node \(node.name) is down.",
                        advice: "Start it. Queues with no replica on another node are unavailable until then.",
                        link: "/broker",
                        alert: AlertKey(rule: BrokerNodeRule.name, subject: node.name)
                    )
                ]
            }
            let alarms = node.alarmTexts.map { text in
                Finding(
                    severity: .critical,
                    text: "The broker is blocking publishers: \(text).",
                    advice: "Free memory or disk space on that node, or change the alarm threshold.",
                    link: "/broker",
                    explains: Finding.symptoms.union([WorkerLostRule.name, BrokerAlarmRule.name, Finding.noWorkers])
                )
            }
            guard let lost = node.partitions, !lost.isEmpty else { return alarms }
            return alarms + [
                Finding(
                    severity: .critical,
                    text: "The broker has a network partition: \(node.name) cannot reach \(list(lost)).",
                    advice: "Restart the side whose state you want to discard (rabbitmq.com/docs/partitions).",
                    link: "/broker"
                )
            ]
        }
    }

    /// One finding for all queues that lack the same copies: a node that is down has many of them.
    static func copies(_ situation: Situation) -> [Finding] {
        let incomplete = shown(situation).filter { !$0.missing.isEmpty }
        let groups = Dictionary(grouping: incomplete) { [$0.hasMajority ? "" : "blocked"] + $0.missing }
        return groups.values.sorted { $0[0].name < $1[0].name }.map { queues in
            let (first, names) = (queues[0], list(queues.map(\.name)))
            let leader = queues.count == 1 ? first.leader ?? "its leader" : "a leader"
            return Finding(
                severity: first.hasMajority ? .warning : .critical,
                text: queues.count == 1
                    ? "Queue \(first.name) is not in sync on \(list(first.missing))."
                    : "\(queues.count) queues are not in sync on \(list(first.missing)): \(names).",
                advice: first.hasMajority
                    ? "If \(leader) fails now, messages may be lost. Start the replicas or wait for them to sync."
                    : "A queue without a majority of its members cannot accept or deliver messages. "
                        + "Start the missing nodes.",
                link: queues.count == 1 ? link(first.name) : "/broker"
            )
        }
    }

    /// After a node was restarted, the queues that it led are led by others, which do all the work from then on.
    static func balance(_ situation: Situation) -> [Finding] {
        let nodes = situation.broker.nodes
        let copied = shown(situation).filter { $0.members.count > 1 }
        guard nodes.count > 1, nodes.allSatisfy(\.running), copied.count >= 2 * nodes.count else { return [] }
        let led = Dictionary(grouping: copied, by: \.leader).mapValues(\.count)
        guard let most = led.max(by: { $0.value < $1.value }), let node = most.key,
            most.value * nodes.count >= 2 * copied.count
        else { return [] }
        return [
            Finding(
                severity: .note,
                text: "\(node) leads \(most.value) of \(copied.count) replicated queues.",
                advice:
                    "Leaders do not move back after a node restarts. Run rabbitmq-queues rebalance all.",
                link: "/broker"
            )
        ]
    }

    // MARK: Broker and workers

    static func consumers(_ situation: Situation) -> [Finding] {
        guard situation.broker.time > 0 else { return [] }
        return shown(situation).compactMap { queue in
            guard queue.hasNoConsumer, !queue.isPaused, !queue.isDeadLetters else { return nil }
            let claiming = claims(queue.name, situation)
            // Redis does not see Celery's workers. The next picture will include this report.
            if situation.broker.redis != nil, claiming.contains(where: { situation.reports[$0]?.isChard != true }) {
                return nil
            }
            // RabbitMQ's figures lag by some seconds, so they may not count a worker that has just started.
            if situation.workers.contains(where: { claiming.contains($0.name) && situation.now - $0.firstHeard < 15 }) {
                return nil
            }
            if !claiming.isEmpty {
                return Finding(
                    severity: .critical,
                    text:
                        "The broker reports no consumer for queue \(queue.name), "
                            + "but \(list(claiming)) report\(claiming.count == 1 ? "s" : "") consuming it.",
                    advice: "The connection may have been lost. Check the worker logs, then restart the workers.",
                    link: link(queue.name)
                )
            }
            guard queue.ready > 0 else { return nil }
            return Finding(
                severity: .critical,
                text:
                    "Queue \(queue.name) has \(count(queue.ready, "message")) but no consumer.",
                advice: "Start a worker with chard worker -Q \(queue.name), or add the queue on a worker's page.",
                link: link(queue.name),
                alert: AlertKey(rule: NoConsumerRule.name, subject: queue.name),
                messages: queue.ready
            )
        }
    }

    /// Workers hold at most their prefetch and what runs; more unacknowledged messages are held by nobody who tells.
    static func unacknowledged(_ situation: Situation) -> [Finding] {
        guard isFresh(situation), !situation.broker.isPartial else { return [] }
        return shown(situation).compactMap { queue in
            let claiming = claims(queue.name, situation)
            guard queue.unacknowledged > 0, queue.hasNoConsumer else { return nil }
            return Finding(
                severity: .warning,
                text:
                    "Queue \(queue.name) has \(count(queue.unacknowledged, "unacknowledged message")) but no consumer.",
                advice: claiming.isEmpty
                    ? "A worker that stopped consuming is finishing these tasks, or a client is inspecting them."
                    : "Restart \(list(claiming)). The broker will then redeliver the messages.",
                link: link(queue.name)
            )
        }
    }

    static func pausedQueues(_ situation: Situation) -> [Finding] {
        situation.paused.values.sorted { $0.queue < $1.queue }.flatMap { paused -> [Finding] in
            let consuming = claims(paused.queue, situation)
            guard !consuming.isEmpty else { return [] }
            return [
                Finding(
                    severity: .warning,
                    text:
                        "Queue \(paused.queue) is paused, but \(list(consuming)) still "
                            + "consume\(consuming.count == 1 ? "s" : "") it.",
                    advice: "Celery workers started after the pause consume their configured queues. Pause it again.",
                    link: link(paused.queue)
                )
            ]
        }
    }

    static func deadLetters(_ situation: Situation) -> [Finding] {
        situation.broker.queues.compactMap { queue in
            guard queue.isDeadLetters, let before = situation.deadBefore[queue.name] else {
                return nil
            }
            let grown = queue.ready - before
            guard grown > 0 else { return nil }
            let source = QueueNaming.source(ofDeadLetters: queue.name)
            return Finding(
                severity: .warning,
                text: "\(count(grown, "message")) from queue \(source) \(grown == 1 ? "was" : "were") dead-lettered in "
                    + "the last ten minutes.",
                advice: "See the Dead letters page for the reasons.",
                link: "/dead-letters/\(Format.path(queue.name))",
                alert: AlertKey(rule: DeadLettersRule.name, subject: queue.name),
                messages: grown,
                seen: situation.deadGrown[queue.name]
            )
        }
    }

    // MARK: Workers and events

    static func control(_ situation: Situation) -> [Finding] {
        guard let reason = situation.refusal else { return [] }
        let names = situation.broker.redis == nil ? "" : "the channels and keys of "
        return [
            Finding(
                severity: .note,
                text: "Cannot inspect or control workers: the broker user has no permission for remote control.",
                advice: "Events are still received. Grant permissions on \(names)celery.pidbox and "
                    + "reply.celery.pidbox (\(reason)).",
                link: "/workers"
            )
        ]
    }

    static func silentWorkers(_ situation: Situation) -> [Finding] {
        guard isFresh(situation) else { return [] }
        let answering = Set(situation.reports.filter { $0.value.asked >= situation.surveyed }.keys)
        let alive = situation.workers.filter(\.isAlive)
        // One late reply proves nothing, and a worker that has just started may not have been asked.
        let silent = alive.filter { worker in
            !answering.contains(worker.name) && worker.lastHeard < situation.surveyed
                && situation.reports[worker.name].map { $0.missed > 1 } ?? (worker.firstHeard < situation.surveyed - 30)
        }
        // A worker that still sent heartbeats when it replied has stopped since then.
        let heard = situation.workers.filter { $0.isAlive || $0.heartbeatDeadline > situation.surveyed }
        let unheard = answering.subtracting(heard.map(\.name)).sorted()
        return finding(
            silent.map(\.name),
            ("sends heartbeats but does", "send heartbeats but do"),
            "not reply to inspect commands.",
            fix: "It is overloaded, or its remote control is disabled (worker_enable_remote_control)."
        )
            + finding(
                unheard,
                ("replies", "reply"),
                "to inspect commands, but no heartbeats arrive from \(unheard.count == 1 ? "it" : "them").",
                fix: "It was started without heartbeats, or its events do not reach the monitor."
            )
    }

    /// One finding for all these workers.
    private static func finding(_ names: [String], _ verb: (String, String), _ text: String, fix: String) -> [Finding] {
        let (verb, link) = names.count == 1 ? (verb.0, "/workers/\(Format.path(names[0]))") : (verb.1, "/workers")
        let text = "\(list(names)) \(verb) \(text)"
        return names.isEmpty ? [] : [Finding(severity: .warning, text: text, advice: fix, link: link)]
    }

    static func events(_ situation: Situation) -> [Finding] {
        finding(
            situation.workers.filter { $0.isAlive && $0.unreportedTasks >= 3 }.map(\.name),
            ("runs", "run"),
            "tasks without sending task events.",
            fix: "Their tasks are not shown here. Start workers with -E, or enable task events on each worker's page."
        )
    }

    static func clocks(_ situation: Situation) -> [Finding] {
        situation.workers.filter { $0.isAlive && $0.drift.magnitude > tolerableDrift }.map { worker in
            let seconds = Int(exactly: worker.drift.magnitude.rounded()) ?? .max
            return Finding(
                severity: .warning,
                text:
                    "The clock of \(worker.name) is \(count(seconds, "second")) \(worker.drift > 0 ? "ahead" : "behind").",
                advice: "Synchronize both clocks (NTP, chrony). ETAs and durations are wrong until then.",
                link: "/workers/\(Format.path(worker.name))"
            )
        }
    }

    static func gaps(_ situation: Situation) -> [Finding] {
        guard let last = situation.gaps.max(by: { $0.to < $1.to }) else { return [] }
        let length = situation.gaps.reduce(0) { $0 + max(0, $1.to - $1.from) }
        return [
            Finding(
                severity: .note,
                text: "The history has a gap of \(Format.duration(length)) in the last hour: \(last.reason).",
                advice: "Counts and charts omit that period. Results and queues are not affected.",
                link: "/"
            )
        ]
    }
}

extension FindingRules {
    private static func shown(_ situation: Situation) -> [QueuePicture] {
        situation.broker.queues.filter { !QueueNaming.isInternal($0.name) }
    }

    /// Workers that say they consume the queue, and are not known to be gone.
    private static func claims(_ queue: String, _ situation: Situation) -> [String] {
        guard isFresh(situation) else { return [] }
        let gone = Set(situation.workers.filter { !$0.isAlive }.map(\.name))
        return situation.reports.filter { name, report in
            report.asked >= situation.surveyed && !gone.contains(name) && report.queueNames?.contains(queue) == true
        }.map(\.key).sorted()
    }

    private static func isFresh(_ situation: Situation) -> Bool {
        situation.surveyed > 0 && situation.now - situation.surveyed < freshness
    }

    static func count(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }

    /// At most three names, and how many more.
    static func list(_ names: [String]) -> String {
        let shown = names.prefix(3)
        guard names.count > 3 else {
            return shown.count < 2
                ? shown.joined() : "\(shown.dropLast().joined(separator: ", ")) and \(shown[shown.count - 1])"
        }
        return "\(shown.joined(separator: ", ")) and \(names.count - 3) more"
    }

    static func link(_ queue: String) -> String { "/queues/\(Format.path(queue))" }
}
