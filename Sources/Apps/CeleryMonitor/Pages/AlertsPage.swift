import ChardAlerts
import ChardHistory
import ChardMonitorModel

/// What fires, what is about to, what is over, the rules with what they measure now, and who is told.
struct AlertsPage: Page {
    struct Row: Sendable {
        var key: String
        var rule: String
        var subject: String
        var severity: String
        var text: String
        var advice: String
        var since: FormattedTime
        /// Of one that is over.
        var lasted: String?
        var isAcknowledged = false
        var isSilent = false
        var canOperate = false
    }

    struct Rule: Sendable {
        var name: String
        /// For the partial silence.html: the rule itself, whatever it is about.
        var rule: String
        var subject = ""
        var summary: String
        var severity: String
        var threshold: String
        var hold: String
        /// What is measured now, the worst first.
        var values: [Value]
        var more: String?
        var stateKind: String
        var stateText: String
        var isSilent: Bool
        var canOperate: Bool
        /// Whether the table has a column for it.
        var hasTools: Bool
    }

    struct Value: Sendable {
        /// Nil: the whole.
        var subject: String?
        var value: String
        var kind: String
    }

    struct Silence: Sendable {
        var rule: String
        /// Nil: all of the rule's.
        var subject: String?
        var until: FormattedTime
        var who: String
        var reason: String?
        var canOperate: Bool
    }

    struct Notifier: Sendable {
        var name: String
        var destination: String
        var stateKind: String
        var stateText: String
        var delivered: FormattedTime?
        var count: String
        var waiting: Int
        var lost: Int
        var problem: String?
    }

    struct Model: Sendable {
        var verdictKind: String
        var verdict: String
        var firing: [Row]
        /// How many more there are than are listed.
        var moreFiring: String?
        var pending: [Row]
        var morePending: String?
        var past: [Row]
        var rules: [Rule]
        var silences: [Silence]
        var notifiers: [Notifier]
        var isElsewhere: Bool
        var isOff: Bool
        var canOperate: Bool
    }

    static let path = "/alerts"
    static let template = "alerts"
    static let section: Section? = .alerts

    /// Alerts of a kind that are listed at most.
    private static let most = 200

    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) { canOperate = !request.isReadOnly }

    var topics: Set<Topic> { [.alerts, .every(seconds: 5)] }

    func title(_ model: Model) -> String { model.firing.isEmpty ? "Alerts" : model.verdict }

    func model(_ monitor: Monitor) async throws -> Model {
        let alerts = monitor.alerts
        let silences = alerts.silences
        let (firing, pending) = (alerts.firing, alerts.pending)
        let open = alerts.open
        let past = try await monitor.history.pastAlerts(limit: 50).map(past)
        let notifiers = alerts.post.status.map(Self.notifier)
        return Model(
            verdictKind: open.first.map { "\($0.severity)" } ?? "good",
            verdict: Self.verdict(firing, open.count),
            firing: firing.prefix(Self.most).map { row($0, silences) },
            moreFiring: Self.more(firing.count),
            pending: pending.prefix(Self.most).map { Self.plainRow($0.firing) },
            morePending: Self.more(pending.count),
            past: past,
            rules: AlertRules.all.map { rule($0, alerts, silences) },
            silences: silences.map(silence),
            notifiers: notifiers,
            isElsewhere: alerts.settings.isEnabled && !monitor.history.isWriter,
            isOff: !alerts.settings.isEnabled,
            canOperate: canOperate
        )
    }

    private static func more(_ count: Int) -> String? {
        count > most ? "and \(Format.count(count - most)) more" : nil
    }

    private func silence(_ silence: AlertSilence) -> Silence {
        Silence(
            rule: silence.rule,
            subject: silence.subject.isEmpty ? nil : silence.subject,
            until: Format.time(silence.until),
            who: silence.who,
            reason: silence.reason.isEmpty ? nil : silence.reason,
            canOperate: canOperate
        )
    }

    private static func verdict(_ firing: [FiringAlert], _ open: Int) -> String {
        if firing.isEmpty { return "No alerts firing" }
        let known = firing.count(where: \.isAcknowledged)
        let silent = firing.count - open - known
        let text = "\(Format.number(firing.count, "alert")) firing"
        func part(_ count: Int, _ word: String) -> String {
            count == 0 ? "" : ", \(count == firing.count ? "all" : Format.count(count)) \(word)"
        }
        return text + part(known, "acknowledged") + part(silent, "silenced")
    }

    private func row(_ alert: FiringAlert, _ silences: [AlertSilence]) -> Row {
        var row = Self.plainRow(alert)
        row.isSilent = silences.contains { $0.covers(alert.key, at: Format.now) }
        row.canOperate = canOperate
        return row
    }

    private static func plainRow(_ alert: FiringAlert) -> Row {
        Row(
            key: "\(alert.rule) \(alert.subject)",
            rule: alert.rule,
            subject: alert.subject,
            severity: "\(alert.severity)",
            text: alert.text,
            advice: alert.advice,
            since: Format.time(alert.since),
            isAcknowledged: alert.isAcknowledged
        )
    }

    private func past(_ alert: PastAlert) -> Row {
        Row(
            key: "\(alert.rule) \(alert.subject) \(alert.fired)",
            rule: alert.rule,
            subject: alert.subject,
            severity: "\(alert.severity)",
            text: alert.text,
            advice: "",
            since: Format.time(alert.resolved),
            lasted: Format.duration(max(0, alert.resolved - alert.fired))
        )
    }

    private func rule(_ rule: any AlertRule.Type, _ alerts: AlertWatch, _ silences: [AlertSilence]) -> Rule {
        let settings = alerts.settings.rules[rule.name] ?? rule.defaults
        // What has happened is neither good nor bad now.
        let measured = rule.isEvent ? [] : alerts.readings[rule.name] ?? nil
        let readings = measured?.sorted { Self.rank($0) > Self.rank($1) }
        let fires = alerts.firing.contains { $0.rule == rule.name }
        let (kind, text): (String, String) =
            if !settings.isEnabled {
                ("off", "off")
            } else if rule.isEvent {
                ("good", "notifies")
            } else if fires {
                ("\(settings.severity)", "firing")
            } else if readings?.contains(where: { $0.level == .bad }) == true {
                ("warning", "pending")
            } else {
                readings == nil ? ("note", "no data") : ("good", "good")
            }
        return Rule(
            name: rule.name,
            rule: rule.name,
            summary: rule.summary,
            severity: "\(settings.severity)",
            threshold: rule.unit == .flag
                ? "" : "\(rule.name == CacheHitsRule.name ? "below" : "above") \(rule.unit.text(settings.threshold))",
            hold: settings.hold > 0 ? "for \(Format.duration(settings.hold))" : "immediately",
            values: (readings ?? []).prefix(5).map { Self.value($0, rule.unit) },
            more: (readings?.count ?? 0) > 5 ? "and \(Format.count((readings?.count ?? 0) - 5)) more" : nil,
            stateKind: kind,
            stateText: text,
            isSilent: silences.contains { $0.rule == rule.name && $0.subject.isEmpty && $0.until > Format.now },
            canOperate: canOperate && settings.isEnabled,
            hasTools: canOperate
        )
    }

    /// Bad ones first, then the largest value.
    private static func rank(_ reading: AlertReading) -> (Int, Double) {
        (reading.level == .bad ? 2 : reading.level == .near ? 1 : 0, reading.value)
    }

    private static func value(_ reading: AlertReading, _ unit: AlertUnit) -> Value {
        Value(
            subject: reading.subject.isEmpty ? nil : reading.subject,
            value: unit.text(reading.value),
            kind: reading.level == .bad ? "critical" : reading.level == .near ? "warning" : "muted"
        )
    }

    private static func notifier(_ status: AlertPost.Status) -> Notifier {
        let (kind, text): (String, String) =
            if status.problem != nil { ("critical", "failing") } else {
                status.delivered == nil ? ("off", "nothing sent yet") : ("good", "working")
            }
        return Notifier(
            name: status.name,
            destination: status.destination,
            stateKind: kind,
            stateText: text,
            delivered: Format.time(status.delivered),
            count: Format.count(status.deliveredCount),
            waiting: status.waiting,
            lost: status.lost,
            problem: status.problem
        )
    }
}
