/// What needs attention, as a person would tell it: one line for each cause, the gravest and newest first. Pure.
struct Troubles: Sendable {
    /// Something that is wrong, by what was found, by an alert, or by both.
    struct Trouble: Sendable, Hashable {
        var severity: Finding.Severity
        var text: String
        var advice: String
        var link: String?
        /// Seconds since 1970; nil: it has just begun, or nobody can say.
        var since: Double?
        var alert: AlertKey?
        var messages = 0
    }

    private(set) var open: [Trouble] = []
    /// Of which somebody wants to hear nothing.
    private(set) var silent: [(trouble: Trouble, silence: AlertSilence)] = []

    /// Rules that say of the same subject what follows from another one.
    private static let consequences = [OldestMessageRule.name: NoConsumerRule.name]

    /// - Parameters:
    ///   - alerts: That fire and that nobody has acknowledged.
    init(findings: [Finding], alerts: [FiringAlert], silences: [AlertSilence], now: Double) {
        var untold = alerts
        var all = findings.map { finding -> Trouble in
            var trouble = Trouble(finding)
            for alert in alerts where Self.isSame(finding, alert) {
                trouble.severity = max(trouble.severity, alert.severity)
                trouble.since = alert.since
                trouble.alert = alert.key
                untold.removeAll { $0 == alert }
            }
            return trouble
        }
        all = untold.map { Trouble($0) } + all
        let known = Set(all.compactMap(\.alert))
        for trouble in all {
            if let alert = trouble.alert {
                let cause = Self.consequences[alert.rule].map { AlertKey(rule: $0, subject: alert.subject) }
                if let cause, known.contains(cause) { continue }
                if let silence = silences.first(where: { $0.covers(alert, at: now) }) {
                    silent.append((trouble, silence))
                    continue
                }
            }
            open.append(trouble)
        }
        open = Self.sorted(Self.grouped(open))
    }

    static func sorted(_ troubles: [Trouble]) -> [Trouble] {
        troubles.enumerated().sorted { one, other in
            let (a, b) = (one.element, other.element)
            if a.severity != b.severity { return a.severity > b.severity }
            let (since, otherSince) = (a.since ?? .infinity, b.since ?? .infinity)
            return since == otherSince ? one.offset < other.offset : since > otherSince
        }.map(\.element)
    }

    private static func isSame(_ finding: Finding, _ alert: FiringAlert) -> Bool {
        if finding.alert == alert.key || finding.text == alert.text {
            return true
        }
        return finding.alert == nil && !alert.subject.isEmpty && finding.severity == alert.severity
            && finding.text.contains(alert.subject)
    }

    /// What one rule says of several subjects becomes one line, in the place of the first.
    private static func grouped(_ all: [Trouble]) -> [Trouble] {
        let groups = Dictionary(grouping: all.filter { $0.alert?.subject.isEmpty == false }) { $0.alert?.rule }
        return all.compactMap { trouble in
            guard let rule = trouble.alert?.rule, let group = groups[rule], group.count > 1,
                trouble.alert?.subject.isEmpty == false
            else { return trouble }
            guard group.first == trouble else { return nil }
            let names = FindingRules.list(group.compactMap(\.alert?.subject))
            let messages = group.reduce(0) { $0 + $1.messages }
            var one = trouble
            one.severity = group.map(\.severity).max() ?? trouble.severity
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
                let text = trouble.text.hasSuffix(".") ? String(trouble.text.dropLast()) : trouble.text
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
        case ErrorRateRule.name: FailuresPage.path
        default: Section.alerts.path
        }
    }
}

extension Troubles.Trouble {
    fileprivate init(_ finding: Finding) {
        self.init(
            severity: finding.severity,
            text: finding.text,
            advice: finding.advice,
            link: finding.link,
            alert: finding.alert,
            messages: finding.messages
        )
    }

    fileprivate init(_ alert: FiringAlert) {
        let isNamed = alert.subject.isEmpty || alert.text.contains(alert.subject)
        self.init(
            severity: alert.severity,
            text: isNamed ? alert.text : "\(alert.subject): \(alert.text)",
            advice: alert.advice,
            link: Troubles.page(of: alert.rule),
            since: alert.since,
            alert: alert.key
        )
    }
}
