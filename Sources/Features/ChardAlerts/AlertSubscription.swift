import CeleryWorker

/// A receiver of selected alerts (one of `monitor.alerts.subscriptions`).
struct AlertSubscription: Sendable, Hashable {
    /// The rules of a subscription that names none.
    static let usualRules: Set<String> = [ProcessFailedRule.name, StuckProcessRule.name, ProcessDecisionRule.name]

    var name: String
    var audience = AlertAudience()
    var webhook: AlertSettings.Webhook?
    var slack: AlertSettings.Webhook?
    /// The addresses that get an email, through the server in `monitor.alerts.email`.
    var email: [String] = []

    init(_ name: String, reading reader: SettingsReader) {
        let keys = ConfigKeys.SubscriptionKeys.self
        self.name = name
        let rules = Self.ruleNames(reading: reader)
        audience.rules = rules.isEmpty ? Self.usualRules : rules
        audience.processes = (reader.values(keys.processes) ?? []).map { GlobPattern($0.text) }
        audience.projects = Set((reader.values(keys.projects) ?? []).map(\.text))

        webhook = AlertSettings.Webhook(webhookOf: reader)
        slack = AlertSettings.Webhook(slackOf: reader)
        email = (reader.values(keys.email) ?? []).map(\.text)
        if !email.allSatisfy(EmailSettings.isAddress) {
            reader.problem("must be email addresses such as ops@example.org", keys.email)
            email = []
        }
        if webhook == nil, slack == nil, email.isEmpty {
            reader.problem("is missing: a subscription needs webhook, slack or email", keys.webhook)
        }
    }

    /// Reads the subscription's rules, and records a problem for each unknown name.
    private static func ruleNames(reading reader: SettingsReader) -> Set<String> {
        let key = ConfigKeys.SubscriptionKeys.rules
        let allNames = AlertRules.all.map { $0.name }
        var rules: Set<String> = []
        for value in reader.values(key) ?? [] {
            if allNames.contains(value.text) {
                rules.insert(value.text)
            } else {
                let names = allNames.joined(separator: ", ")
                reader.problem("there is no rule \(value.text); the rules are \(names)", key, at: value)
            }
        }
        return rules
    }

    /// Makes one receiver for each of the subscription's channels.
    ///
    /// - Parameter server: The settings of the mail server, if there is one.
    func receivers(_ server: EmailSettings?) -> [AlertReceiver] {
        var server = email.isEmpty ? nil : server
        server?.to = email
        return AlertSettings.notifiers(webhook, slack, server).map {
            AlertReceiver(notifier: $0, name: "\($0.name) of \(name)", audience: audience)
        }
    }
}
