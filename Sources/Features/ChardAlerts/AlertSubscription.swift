import CeleryWorker

/// A receiver of selected alerts (one of `monitor.alerts.subscriptions`).
struct AlertSubscription: Sendable, Hashable {
    static let usualRules: Set<String> = [ProcessFailedRule.name, StuckProcessRule.name, ProcessDecisionRule.name]

    var name: String
    var audience = AlertAudience()
    var webhook: AlertSettings.Webhook?
    var slack: AlertSettings.Webhook?
    /// Recipients, through the server in `monitor.alerts.email`.
    var email: [String] = []

    init(_ name: String, reading reader: SettingsReader) {
        let keys = ConfigKeys.SubscriptionKeys.self
        self.name = name
        var rules: Set<String> = []
        for value in reader.values(keys.rules) ?? [] {
            if AlertRules.all.contains(where: { $0.name == value.text }) {
                rules.insert(value.text)
            } else {
                let names = AlertRules.all.map { $0.name }.joined(separator: ", ")
                reader.problem("there is no rule \(value.text); the rules are \(names)", keys.rules, at: value)
            }
        }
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

    /// - Parameter server: The mail server.
    func receivers(_ server: EmailSettings?) -> [AlertReceiver] {
        var server = email.isEmpty ? nil : server
        server?.to = email
        return AlertSettings.notifiers(webhook, slack, server).map {
            AlertReceiver(notifier: $0, name: "\($0.name) of \(name)", audience: audience)
        }
    }
}
