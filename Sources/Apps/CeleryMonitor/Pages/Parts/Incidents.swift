import ChardAlerts
import ChardMonitorModel

/// The problems that need attention, one for each cause, merged from findings and alerts.
///
/// The most severe come first, then root causes, then the newest. It reads no clock and does no I/O.
struct Incidents: Sendable {
    /// A problem from a finding, an alert or both.
    struct Incident: Sendable, Hashable {
        var severity: Finding.Severity
        var text: String
        var advice: String
        var link: String?
        /// When the problem began, in seconds since 1970. Nil if it has just begun, or if the time is unknown.
        var since: Double?
        /// The earliest time at which the problem is known to have existed.
        var onset: Double?
        var alert: AlertKey?
        var messages = 0
        /// This and the next three properties mean the same as in `Finding`.
        var explains: Set<String> = []
        var queues: Set<String> = []
        var fix: Finding.Fix?
        var example: String?
        /// The incidents that this one explains.
        var effects: [Incident] = []
    }

    /// The incidents to show, in order.
    private(set) var open: [Incident] = []
    /// The silenced alerts.
    private(set) var silent: [(incident: Incident, silence: AlertSilence)] = []

    /// Rules that report a consequence of another rule for the same subject.
    private static let consequences = [OldestMessageRule.name: NoConsumerRule.name]

    /// Rules whose findings say which failures the `error-rate` alert has counted.
    private static let failureRules: Set = [TaskFailingRule.name, WorkerFailingRule.name, TaskMemoryRule.name]

    /// - Parameter alerts: The firing alerts that are not acknowledged.
    init(findings: [Finding], alerts: [FiringAlert], silences: [AlertSilence], now: Double) {
        func silence(of key: AlertKey) -> AlertSilence? { silences.first { $0.covers(key, at: now) } }

        let all = Self.merged(findings, with: alerts) { silence(of: $0) != nil }
        let keys = Set(all.compactMap(\.alert))
        for incident in all where !Self.isConsequence(incident, ofAnyOf: keys) {
            if let silence = incident.alert.flatMap(silence(of:)) {
                silent.append((incident, silence))
            } else {
                open.append(incident)
            }
        }

        // A cause must precede its symptoms to take them in, and grouping can change severities and times.
        let causes = Self.nestingSymptoms(Self.sorted(open))
        open = Self.sorted(Self.grouped(causes))
    }

    /// Makes one incident from each finding and its alerts, preceded by one for each alert without a finding.
    private static func merged(
        _ findings: [Finding],
        with alerts: [FiringAlert],
        isSilenced: (AlertKey) -> Bool
    ) -> [Incident] {
        // The checks behind these rules are more current than their alerts.
        var unmatched = alerts.filter { ![DependencyRule.name, NoProgressRule.name].contains($0.rule) }
        let errorRate = alerts.first { $0.rule == ErrorRateRule.name && !isSilenced($0.key) }
        var seenKeys: Set<AlertKey> = []
        var incidents: [Incident] = []

        for finding in findings {
            if let key = finding.alert, !seenKeys.insert(key).inserted { continue }
            var incident = Incident(finding)
            for alert in alerts where isSame(finding, alert) {
                incident.merge(alert, for: finding)
                unmatched.removeAll { $0 == alert }
            }
            if let errorRate, explainsErrorRate(finding, isSilenced: isSilenced) {
                incident.absorb(errorRate: errorRate)
                unmatched.removeAll { $0 == errorRate }
            }
            incidents.append(incident)
        }
        return unmatched.map { Incident($0) } + incidents
    }

    /// Whether a finding names the culprit of failures. A leak has no example task, because its runs succeed.
    private static func explainsErrorRate(_ finding: Finding, isSilenced: (AlertKey) -> Bool) -> Bool {
        guard let key = finding.alert, failureRules.contains(key.rule) else { return false }
        return finding.example != nil && !isSilenced(key)
    }

    private static func isConsequence(_ incident: Incident, ofAnyOf keys: Set<AlertKey>) -> Bool {
        guard let alert = incident.alert, let causeRule = consequences[alert.rule] else { return false }
        return keys.contains(AlertKey(rule: causeRule, subject: alert.subject))
    }

    /// Moves each symptom below the first cause that explains it.
    private static func nestingSymptoms(_ sorted: [Incident]) -> [Incident] {
        var all: [Incident] = []
        for incident in sorted {
            guard let index = all.firstIndex(where: incident.isExplained(by:)) else {
                all.append(incident)
                continue
            }
            // Heartbeats pass through the broker, so during its outage their absence says nothing about workers.
            let isBrokerOutage = all[index].severity == .critical && all[index].explains.contains(Finding.noWorkers)
            let isAboutHeartbeats = [WorkerLostRule.name, Finding.noWorkers].contains(incident.alert?.rule)
            if isBrokerOutage, isAboutHeartbeats { continue }
            all[index].effects.append(incident)
        }
        for index in all.indices { all[index].effects = grouped(all[index].effects) }
        return all
    }

    /// Sorts by severity, then by rank, then the newest first. Root causes keep their order, as do ties.
    static func sorted(_ incidents: [Incident]) -> [Incident] {
        incidents.enumerated().sorted { lhs, rhs in
            let first = lhs.element
            let second = rhs.element
            if first.severity != second.severity { return first.severity > second.severity }
            if first.rank != second.rank { return first.rank < second.rank }
            if first.rank == .rootCause { return lhs.offset < rhs.offset }

            let firstSince = first.since ?? .infinity
            let secondSince = second.since ?? .infinity
            return firstSince == secondSince ? lhs.offset < rhs.offset : firstSince > secondSince
        }.map(\.element)
    }

    /// Whether a finding and an alert report the same problem.
    private static func isSame(_ finding: Finding, _ alert: FiringAlert) -> Bool {
        if finding.alert == alert.key || finding.text == alert.text { return true }

        // A finding without an alert of its own matches an equally severe alert whose subject it mentions.
        guard finding.alert == nil, finding.fix == nil, alert.rule != DependencyRule.name else { return false }
        return finding.severity == alert.severity && !alert.subject.isEmpty && finding.text.contains(alert.subject)
    }

    /// Merges one rule's lines for several subjects, at the position of the first.
    private static func grouped(_ all: [Incident]) -> [Incident] {
        let groups = Dictionary(grouping: all.filter(\.isGroupable)) { $0.alert?.rule }
        return all.compactMap { incident in
            guard let rule = incident.alert?.rule, let group = groups[rule] else { return incident }
            guard group.count > 1, group.contains(incident) else { return incident }
            return group.first == incident ? summary(of: group, rule: rule) : nil
        }
    }

    /// One incident that stands for several of the same rule.
    private static func summary(of group: [Incident], rule: String) -> Incident {
        let names = FindingRules.list(group.compactMap(\.alert?.subject))
        let messages = group.reduce(0) { $0 + $1.messages }
        let waiting = Format.number(messages, "message")

        var summary = group[0]
        summary.severity = group.map(\.severity).max() ?? summary.severity
        summary.since = group.compactMap(\.since).min()
        summary.messages = messages
        summary.link = page(of: rule)
        switch rule {
        case NoConsumerRule.name:
            summary.text = messages == 0 ? "\(names) have no consumer." : "\(names) have \(waiting) but no consumer."
            summary.advice = "Start workers with chard worker -Q QUEUE."
        case DeadLettersRule.name:
            let growth = messages == 0 ? "" : " by \(waiting)"
            summary.text = "\(names) have grown\(growth) in the last ten minutes."
        case WorkerLostRule.name:
            summary.text = "\(names) have stopped sending heartbeats."
        default:
            let text = summary.text.hasSuffix(".") ? String(summary.text.dropLast()) : summary.text
            summary.text = "\(text), and \(group.count - 1) more like it."
        }
        return summary
    }

    /// The path of the page that shows the problems of a rule.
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
    /// The order of incidents with the same severity.
    fileprivate enum Rank: Comparable {
        case rootCause
        case stallWithUnknownCause
        case failureWithCulprit
        case other
    }

    /// The seconds that checks may need to confirm a cause.
    private static let confirmationSeconds = 30.0

    /// Whether the incident may be merged with those of the same rule for other subjects.
    fileprivate var isGroupable: Bool {
        guard let alert else { return false }
        return !alert.subject.isEmpty && rank != .rootCause
    }

    /// Adds an alert that reports the same problem as `finding`, from which this incident was made.
    fileprivate mutating func merge(_ firing: FiringAlert, for finding: Finding) {
        severity = max(severity, firing.severity)
        since = finding.since ?? firing.since
        onset = min(onset ?? firing.since, firing.since)
        alert = firing.key
    }

    /// Takes the place of the `error-rate` alert, whose failures this incident explains.
    fileprivate mutating func absorb(errorRate: FiringAlert) {
        severity = max(severity, errorRate.severity)
        since = since ?? errorRate.since
    }

    fileprivate func isExplained(by cause: Self) -> Bool {
        guard let alert, cause.explains.contains(alert.rule), !predates(cause) else { return false }
        return cause.queues.isEmpty || alert.subject.isEmpty || cause.queues.contains(alert.subject)
    }

    /// Whether this incident began too early to be an effect.
    private func predates(_ cause: Self) -> Bool {
        // A stall is reported only after it has lasted for a while.
        guard let onset, let began = cause.onset, cause.alert?.rule != NoProgressRule.name else { return false }
        return onset < began - Self.confirmationSeconds
    }

    fileprivate var rank: Rank {
        if alert?.rule == NoProgressRule.name { return .stallWithUnknownCause }
        guard explains.isEmpty, alert?.rule != DependencyRule.name else { return .rootCause }
        return example == nil ? .other : .failureWithCulprit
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

        // The subject of these rules is an ID, which means nothing to a reader.
        switch alert.rule {
        case StuckProcessRule.name:
            text = "Process \(alert.text)"
            link = "/processes/\(Format.path(alert.subject))"
            advice = "Retry, skip or resolve the step on the page of the process."
        case ProcessDecisionRule.name:
            text = "Step \(alert.text)"
        default:
            break
        }
    }
}
