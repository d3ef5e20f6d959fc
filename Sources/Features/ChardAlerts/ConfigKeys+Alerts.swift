import CeleryWorker

extension ConfigKeys {
    package enum Alerts {
        package static let section = ConfigKey("alerts", "Alert rules and notifications.", isScalar: false)
        static let enabled = ConfigKey("enabled", "Whether alert rules are evaluated. Default: true.")
        static let interval = ConfigKey("interval", "How often the rules are evaluated, 100ms to 10m. Default: 5s.")
        static let resolveAfter = ConfigKey(
            "resolve_after",
            "How long a condition must stay clear before its alert resolves. Default: 30s."
        )
        package static let link = ConfigKey(
            "link",
            "The monitor's URL for links in notifications, for example https://chard.example."
        )
        static let rules = ConfigKey("rules", "Overrides for the built-in rules, by rule name.", isScalar: false)
        static let webhook = ConfigKey("webhook", "A webhook that receives alerts as JSON.", isScalar: false)
        static let slack = ConfigKey("slack", "Slack's incoming webhook.", isScalar: false)
        static let email = ConfigKey("email", "Email recipients and the SMTP server.", isScalar: false)
        static let subscriptions = ConfigKey(
            "subscriptions",
            "Additional recipients for selected alerts, by subscription name.",
            isScalar: false
        )
        package static let all = [enabled, interval, resolveAfter, link, rules, webhook, slack, email, subscriptions]
    }

    enum AlertRuleKeys {
        static let enabled = ConfigKey("enabled", "Whether the rule is evaluated. Default: true.")
        static let threshold = ConfigKey(
            "threshold",
            "The rule's threshold, in its own unit: percent, seconds or messages."
        )
        static let hold = ConfigKey("for", "How long the condition must hold before the alert fires.")
        static let severity = ConfigKey("severity", "The alert's severity: note, warning or critical.")
        static let all = [enabled, threshold, hold, severity]
    }

    /// One of `monitor.alerts.subscriptions`.
    enum SubscriptionKeys {
        static let rules = ConfigKey(
            "rules",
            "The rules to subscribe to. Default: process-failed, process-stuck and process-decision."
        )
        static let processes = ConfigKey(
            "processes",
            "Only alerts about these durable processes. `*` matches any characters. Default: all."
        )
        static let projects = ConfigKey(
            "projects",
            "Only alerts about the durable processes of these projects. Default: all."
        )
        static let email = ConfigKey(
            "email",
            "The recipients' addresses. Email is sent through the server in monitor.alerts.email."
        )
        static let webhook = Alerts.webhook
        static let all = [rules, processes, projects, webhook, Alerts.slack, email]
    }

    enum WebhookKeys {
        static let url = ConfigKey("url", "The webhook's http:// or https:// URL.")
        static let secret = ConfigKey("secret", "The secret that signs each request (HMAC-SHA256). Default: none.")
        static let all = [url, secret, TLS.block]
    }

    enum SlackKeys {
        static let url = ConfigKey("url", "The URL of the incoming webhook. Treat it as a secret.")
        static let all = [url, TLS.block]
    }

    enum EmailKeys {
        static let host = ConfigKey("host", "The SMTP server's host name.")
        static let port = ConfigKey("port", "The SMTP port. Default: 587, or 465 with `security: tls`.")
        static let security = ConfigKey(
            "security",
            "The encryption: starttls, tls (implicit TLS) or none. Authentication requires starttls or tls. Default: "
                + "starttls."
        )
        static let ca = ConfigKey("ca", "The same as `tls.ca`.")
        static let user = ConfigKey("user", "The user name for SMTP authentication. Default: none.")
        static let password = ConfigKey("password", "The password for SMTP authentication.")
        static let from = ConfigKey("from", "The sender's address.")
        static let to = ConfigKey("to", "The recipients' addresses.")
        static let hello = ConfigKey(
            "hello",
            "The host name sent in EHLO. Default: this machine's fully qualified name, or else the domain of `from`."
        )
        static let oauth = ConfigKey(
            "oauth",
            "OAuth 2.0 authentication, for mail servers that do not accept passwords.",
            isScalar: false
        )
        static let all = [host, port, security, ca, user, password, from, to, hello, TLS.block, oauth]
    }

    enum EmailOAuthKeys {
        static let tokenURL = ConfigKey("token_url", "The OAuth provider's token endpoint.")
        static let clientID = ConfigKey("client_id", "The OAuth client ID.")
        static let clientSecret = ConfigKey("client_secret", "The OAuth client secret.")
        static let scope = ConfigKey("scope", "The scope to request. Default: the provider's default scope.")
        static let refreshToken = ConfigKey(
            "refresh_token",
            "The refresh token of the mailbox's owner. Default: none, so the client credentials grant is used."
        )
        static let all = [tokenURL, clientID, clientSecret, scope, refreshToken, TLS.block]
    }
}
