import CeleryWorker
import ChardIO
import ChardMonitorModel

/// Which rules are looked at and who is told (`monitor.alerts:` in queues.yaml).
package struct AlertSettings: Sendable, Hashable {
    package var isEnabled = true
    /// Seconds between two looks.
    var interval = 5.0
    /// Seconds.
    var resolveAfter = 30.0
    /// In front of links, without a slash at its end.
    package var link: String?
    /// The name of the broker in notifications; nil: there is only one.
    package var broker: String?
    /// Every rule's, by its name.
    package var rules = Dictionary(uniqueKeysWithValues: AlertRules.all.map { ($0.name, $0.defaults) })
    var webhook: Webhook?
    var slack: Webhook?
    var email: EmailSettings?
    var subscriptions: [AlertSubscription] = []
    /// Rules that are looked at only because somebody has subscribed to them.
    private var subscribed: Set<String> = []

    struct Webhook: Sendable, Hashable {
        /// May hold a secret: for nobody's eyes.
        var url: String
        var secret: String?
        var client = HTTPClientSettings()
    }

    package init() {}

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Alerts.self
        isEnabled = reader.flag(keys.enabled) ?? isEnabled
        interval = reader.duration(keys.interval, in: .milliseconds(100) ... .seconds(600))?.totalSeconds ?? interval
        resolveAfter = reader.duration(keys.resolveAfter, in: .zero ... .seconds(86_400))?.totalSeconds ?? resolveAfter
        link = reader.text(keys.link).map { String($0.text.reversed().drop { $0 == "/" }.reversed()) }
        readRules(reader.section(keys.rules, known: nil))
        (webhook, slack) = (Webhook(webhookOf: reader), Webhook(slackOf: reader))
        let email = reader.section(keys.email, known: ConfigKeys.EmailKeys.all)
        if !email.names.isEmpty { self.email = EmailSettings(reading: email) }
        readSubscriptions(reader.section(keys.subscriptions, known: nil))
    }

    private mutating func readRules(_ reader: SettingsReader) {
        for name in reader.names {
            guard let rule = AlertRules.all.first(where: { $0.name == name }), var settings = rules[name] else {
                let names = AlertRules.all.map { $0.name }.joined(separator: ", ")
                reader.problem("unknown rule; the rules are \(names)", ConfigKey(name, ""))
                continue
            }
            settings.read(reader.section(named: name, known: ConfigKeys.AlertRuleKeys.all), rule.unit)
            rules[name] = settings
        }
    }

    private mutating func readSubscriptions(_ reader: SettingsReader) {
        for name in reader.names {
            let section = reader.section(named: name, known: ConfigKeys.SubscriptionKeys.all)
            let subscription = AlertSubscription(name, reading: section)
            if !subscription.email.isEmpty, email == nil {
                section.problem("requires a mail server in monitor.alerts.email", ConfigKeys.SubscriptionKeys.email)
            }
            subscriptions.append(subscription)
            // Somebody asks for it, the others have not.
            for rule in subscription.audience.rules ?? [] where rules[rule]?.isEnabled == false {
                rules[rule]?.isEnabled = true
                subscribed.insert(rule)
            }
        }
    }

    /// Everybody who is told.
    var receivers: [AlertReceiver] {
        let audience = AlertAudience(others: subscribed)
        return Self.notifiers(webhook, slack, email).map {
            AlertReceiver(notifier: $0, name: $0.name, audience: audience)
        } + subscriptions.flatMap { $0.receivers(email) }
    }

    static func notifiers(_ webhook: Webhook?, _ slack: Webhook?, _ email: EmailSettings?) -> [any AlertNotifier] {
        var notifiers: [any AlertNotifier] = []
        if let webhook { notifiers.append(WebhookNotifier(settings: webhook)) }
        if let slack { notifiers.append(SlackNotifier(settings: slack)) }
        if let email { notifiers.append(EmailNotifier(settings: email)) }
        return notifiers
    }

    /// Those of all who hear of a rule.
    package func audiences(of rule: String) -> [AlertAudience] {
        receivers.map(\.audience).filter { $0.includes(rule) }
    }
}

extension AlertSettings.Webhook {
    /// The section `webhook`; nil: there is none, or it can't be used.
    init?(webhookOf reader: SettingsReader) {
        let keys = ConfigKeys.WebhookKeys.self
        self.init(reader.section(ConfigKeys.Alerts.webhook, known: keys.all), keys.url, secret: keys.secret)
    }

    /// The section `slack`.
    init?(slackOf reader: SettingsReader) {
        let keys = ConfigKeys.SlackKeys.self
        self.init(reader.section(ConfigKeys.Alerts.slack, known: keys.all), keys.url)
    }

    private init?(_ reader: SettingsReader, _ url: ConfigKey, secret: ConfigKey? = nil) {
        let client = reader.httpClient(url, url: reader.text(url)?.text)
        guard let value = reader.text(url) else { return nil }
        guard ["http://", "https://"].contains(where: value.text.hasPrefix) else {
            reader.problem("must begin with https:// or http://", url)
            return nil
        }
        self.init(url: value.text, secret: secret.flatMap { reader.text($0)?.text }, client: client)
    }
}

extension AlertRuleSettings {
    fileprivate mutating func read(_ reader: SettingsReader, _ unit: AlertUnit) {
        let keys = ConfigKeys.AlertRuleKeys.self
        isEnabled = reader.flag(keys.enabled) ?? isEnabled
        switch unit {
        case .percent: threshold = reader.number(keys.threshold, in: 0...100_000) ?? threshold
        case .messages: threshold = reader.number(keys.threshold, in: 0...1e12) ?? threshold
        case .seconds:
            threshold = reader.duration(keys.threshold, in: .zero ... .seconds(31_536_000))?.totalSeconds ?? threshold
        case .flag:
            if reader.has(keys.threshold) { reader.problem("this rule has no threshold", keys.threshold) }
        }
        hold = reader.duration(keys.hold, in: .zero ... .seconds(86_400))?.totalSeconds ?? hold
        if let choice = reader.choice(keys.severity, of: SeverityName.self) { severity = choice.severity }
    }

    private enum SeverityName: String, CaseIterable {
        case note, warning, critical

        var severity: Finding.Severity {
            switch self {
            case .note: .note
            case .warning: .warning
            case .critical: .critical
            }
        }
    }
}
