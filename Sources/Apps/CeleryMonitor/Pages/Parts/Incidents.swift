import ChardAlerts
import ChardMonitorModel

/// What needs attention, one line for each cause: the most severe first, then root causes, then the newest. Pure.
struct Incidents: Sendable {
    /// A problem from a finding, an alert or both.
    struct Incident: Sendable, Hashable {
        var severity: Finding.Severity
        var text: String
        var advice: String
        var link: String?
        /// Seconds since 1970. Nil if it has just begun, or if the time is unknown.
        var since: Double?
        /// The earliest time at which it is known to have existed.
        var onset: Double?
        var alert: AlertKey?
        var messages = 0
        /// As in `Finding`.
        var explains: Set<String> = []
        var queues: Set<String> = []
        var fix: Finding.Fix?
        var example: String?
        /// The incidents that it explains.
        var effects: [Incident] = []
    }

    private(set) var open: [Incident] = []
    /// The silenced alerts.
    private(set) var silent: [(incident: Incident, silence: AlertSilence)] = []

    /// Rules that report a consequence of another rule for the same subject.
    private static let consequences = [OldestMessageRule.name: NoConsumerRule.name]

    /// Rules whose findings say which failures the `error-rate` alert has counted.
    private static let failures: Set = [TaskFailingRule.name, WorkerFailingRule.name, TaskMemoryRule.name]

    /// - Parameters:
    ///   - alerts: The firing alerts that are not acknowledged.
    init(findings: [Finding], alerts: [FiringAlert], silences: [AlertSilence], now: Double) {
        // The checks behind these rules are more current than their alerts.
        var unmatched = alerts.filter { ![DependencyRule.name, NoProgressRule.name].contains($0.rule) }
        let errorRate = alerts.first { alert in
            alert.rule == ErrorRateRule.name && !silences.contains { $0.covers(alert.key, at: now) }
        }
        var keys: Set<AlertKey> = []
        var all = findings.filter { $0.alert.map { keys.insert($0).inserted } ?? true }.map { finding -> Incident in
            var incident = Incident(finding)
            for alert in alerts where Self.isSame(finding, alert) {
                incident.severity = max(incident.severity, alert.severity)
                incident.since = finding.since ?? alert.since
                incident.onset = min(incident.onset ?? alert.since, alert.since)
                incident.alert = alert.key
                unmatched.removeAll { $0 == alert }
            }
            // A leak has no example, because its runs succeed.
            if let errorRate, let key = finding.alert, Self.failures.contains(key.rule), finding.example != nil,
                !silences.contains(where: { $0.covers(key, at: now) })
            {
                incident.severity = max(incident.severity, errorRate.severity)
                incident.since = incident.since ?? errorRate.since
                unmatched.removeAll { $0 == errorRate }
            }
            return incident
        }
        all = unmatched.map { Incident($0) } + all
        let known = Set(all.compactMap(\.alert))
        for incident in all {
            if let alert = incident.alert {
                let cause = Self.consequences[alert.rule].map { AlertKey(rule: $0, subject: alert.subject) }
                if let cause, known.contains(cause) { continue }
                if let silence = silences.first(where: { $0.covers(alert, at: now) }) {
                    silent.append((incident, silence))
                    continue
                }
            }
            open.append(incident)
        }
        open = Self.sorted(Self.grouped(Self.folded(Self.sorted(open))))
    }

    /// Moves each symptom below the first cause that explains it.
    private static func folded(_ sorted: [Incident]) -> [Incident] {
        var all: [Incident] = []
        for incident in sorted {
            let cause = all.firstIndex { cause in
                guard let alert = incident.alert, cause.explains.contains(alert.rule) else { return false }
                return !incident.predates(cause)
                    && (cause.queues.isEmpty || alert.subject.isEmpty || cause.queues.contains(alert.subject))
            }
            // Heartbeats pass through the broker, so during its outage their absence says nothing about workers.
            if let cause, all[cause].severity == .critical, all[cause].explains.contains(Finding.noWorkers),
                [WorkerLostRule.name, Finding.noWorkers].contains(incident.alert?.rule)
            {
                continue
            }
            if let cause { all[cause].effects.append(incident) } else { all.append(incident) }
        }
        for index in all.indices { all[index].effects = grouped(all[index].effects) }
        return all
    }

    static func sorted(_ incidents: [Incident]) -> [Incident] {
        incidents.enumerated().sorted { one, other in
            let a = one.element
            let b = other.element
            if a.severity != b.severity { return a.severity > b.severity }
            if a.rank != b.rank { return a.rank < b.rank }
            if a.rank == 0 { return one.offset < other.offset }
            let since = a.since ?? .infinity
            let otherSince = b.since ?? .infinity
            return since == otherSince ? one.offset < other.offset : since > otherSince
        }.map(\.element)
    }

    private static func isSame(_ finding: Finding, _ alert: FiringAlert) -> Bool {
        if finding.alert == alert.key || finding.text == alert.text {
            return true
        }
        guard alert.rule != DependencyRule.name, finding.fix == nil else { return false }
        return finding.alert == nil && !alert.subject.isEmpty && finding.severity == alert.severity
            && finding.text.contains(alert.subject)
    }

    /// Merges one rule's lines for several subjects, at the position of the first.
    private static func grouped(_ all: [Incident]) -> [Incident] {
        let groups = Dictionary(grouping: all.filter { $0.alert?.subject.isEmpty == false && $0.rank > 0 }) {
            $0.alert?.rule
        }
        return all.compactMap { incident in
            guard let rule = incident.alert?.rule, let group = groups[rule], group.count > 1,
                group.contains(incident)
            else { return incident }
            guard group.first == incident else { return nil }
            let names = FindingRules.list(group.compactMap(\.alert?.subject))
            let messages = group.reduce(0) { $0 + $1.messages }
            var one = incident
            one.severity = group.map(\.severity).max() ?? incident.severity
            one.since = group.compactMap(\.since).min()
            one.messages = messages
            one.link = page(of: rule)
            let waiting = Format.number(messages, "message")
            switch rule {
            case NoConsumerRule.name:
                one.text = messages == 0 ? "\(names) have no consumer." : "\(names) have \(waiting) but no consumer."
                one.advice = "Start workers with chard worker -Q QUEUE."
            case DeadLettersRule.name:
                one.text = "\(names) have grown\(messages == 0 ? "" : " by \(waiting)") in the last ten minutes."
            case WorkerLostRule.name: one.text = "\(names) have stopped sending heartbeats."
            default:
                let text = incident.text.hasSuffix(".") ? String(incident.text.dropLast()) : incident.text
                one.text = "\(text), and \(group.count - 1) more like it."
            }
            return one
        }
    }

    fileprivate static func page(of rule: String) -> String {
        switch rule {
        case NoConsumerRule.name, OldestMessageRule.name: Section.queues.path
        case DeadLettersRule.name: Section.deadLetters.path
        case WorkerLostRule.name: Section.workers.path
        case ErrorRateRule.name, TaskFailingRule.name, WorkerFailingRule.name, TaskLostRule.name: FailuresPage.path
        case QueueStalledRule.name: Section.queues.path
        case TaskMemoryRule.name: "/task-names?sort=growth"
        case ScheduleRule.name: Section.schedules.path
        case StuckProcessRule.name, ProcessDecisionRule.name: Section.processes.path
        default: Section.alerts.path
        }
    }
}

extension Incidents.Incident {
    /// Whether it began too early to be an effect. Checks need up to half a minute to confirm a cause.
    fileprivate func predates(_ cause: Self) -> Bool {
        // A stall is reported only after it has lasted for a while.
        guard let onset, let began = cause.onset, cause.alert?.rule != NoProgressRule.name else { return false }
        return onset < began - 30
    }

    /// 0 for a root cause, 1 for a stall with an unknown cause, 2 for failures with a named culprit, 3 for the rest.
    fileprivate var rank: Int {
        if alert?.rule == NoProgressRule.name { return 1 }
        guard explains.isEmpty, alert?.rule != DependencyRule.name else { return 0 }
        return example == nil ? 3 : 2
    }

    fileprivate init(_ finding: Finding) {
        self.init(
            severity: finding.severity,
            text: finding.text,
            advice: finding.advice,
            link: finding.link,
            since: finding.since,
            onset: finding.since ?? finding.seen,
            alert: finding.alert,
            messages: finding.messages,
            explains: finding.explains,
            queues: finding.queues,
            fix: finding.fix,
            example: finding.example
        )
    }

    fileprivate init(_ alert: FiringAlert) {
        let isNamed = alert.subject.isEmpty || alert.text.contains(alert.subject)
        self.init(
            severity: alert.severity,
            text: isNamed ? alert.text : "\(alert.subject): \(alert.text)",
            advice: alert.advice,
            link: Incidents.page(of: alert.rule),
            since: alert.since,
            onset: alert.since,
            alert: alert.key
        )
        // The subject of these is an ID, which means nothing to a reader.
        if alert.rule == StuckProcessRule.name {
            text = "Process \(alert.text)"
            link = "/processes/\(Format.path(alert.subject))"
            advice = "Retry, skip or resolve the step on the page of the process."
        } else if alert.rule == ProcessDecisionRule.name {
            text = "Step \(alert.text)"
        }
    }
}
