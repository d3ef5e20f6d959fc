import CeleryWorker
import ChardHTTP
import ChardIO

/// Where a client's webhooks may go, and how they are signed and retried (`gateway.clients.NAME.webhooks`).
struct WebhookPolicy: Sendable {
    static let key = ConfigKey(
        "webhooks",
        "Lets the client request a webhook when a task or a durable process ends.",
        isScalar: false
    )

    private enum Keys {
        static let allow = ConfigKey(
            "allow",
            "The allowed destinations, a list such as [https://shop.example.com/hooks]. Each includes the paths below it."
        )
        static let secret = ConfigKey(
            "secret",
            "The signing secret: whsec_ and 24 to 64 bytes in Base64. With a list, each secret adds a signature."
        )
        static let networks = ConfigKey(
            "networks",
            "Private networks that a destination's host name may resolve to, such as [10.0.0.0/8]. Default: none."
        )
        static let retry = ConfigKey("retry", "The delay before each retry. Default: [5s, 1m, 5m, 30m, 2h, 5h, 10h].")
        static let timeout = ConfigKey("timeout", "The time limit of one attempt, 1s to 1m. Default: 15s.")
        static let all = [allow, secret, networks, retry, timeout, ConfigKeys.TLS.block]
    }

    /// The allowed destinations. Each includes the paths below it.
    var allowed: [WebhookURL] = []
    var signers: [WebhookSigner] = []
    /// The private networks that a destination may resolve to.
    var networks: [IPNetwork] = []
    /// The delay before each retry.
    var retry: [Duration] = [5, 60, 300, 1800, 7200, 18_000, 36_000].map { .seconds($0) }
    /// The time limit of one attempt.
    var timeout = Duration.seconds(15)
    var http = HTTPClientSettings()

    init() {}

    /// Returns nil if the client has no section `webhooks`.
    init?(reading client: SettingsReader) {
        let reader = client.section(Self.key, known: Keys.all)
        let destinations = reader.values(Keys.allow) ?? []
        let secrets = reader.values(Keys.secret) ?? []
        allowed = destinations.compactMap { Self.destination($0, reader: reader) }
        signers = secrets.compactMap { Self.signer($0, reader: reader) }
        networks = (reader.values(Keys.networks) ?? []).compactMap { Self.network($0, reader: reader) }
        retry = reader.durations(Keys.retry, in: .milliseconds(10) ... .seconds(7 * 86_400)) ?? retry
        timeout = reader.duration(Keys.timeout, in: .seconds(1) ... .seconds(60)) ?? timeout
        http = Self.httpSettings(for: destinations, reader: reader)

        guard client.has(Self.key) || Keys.all.contains(where: reader.has) else { return nil }
        if destinations.isEmpty { reader.problem("is required; list the URLs that may receive webhooks", Keys.allow) }
        if secrets.isEmpty { reader.problem("is required; \(Self.secretAdvice)", Keys.secret) }
    }

    private static let secretAdvice = "create one with: echo whsec_$(openssl rand -base64 32)"

    private static func destination(_ value: SettingsReader.Value, reader: SettingsReader) -> WebhookURL? {
        guard let url = WebhookURL(value.text, isPattern: true), !url.hasQuery, !url.path.contains("*") else {
            let advice = "write it as https://shop.example.com/hooks, which includes the paths below it"
            reader.problem("has an invalid destination; \(advice)", Keys.allow, at: value)
            return nil
        }
        return url
    }

    private static func signer(_ value: SettingsReader.Value, reader: SettingsReader) -> WebhookSigner? {
        guard let signer = WebhookSigner(secret: value.text) else {
            reader.problem("must be whsec_ and 24 to 64 bytes in Base64; \(secretAdvice)", Keys.secret, at: value)
            return nil
        }
        return signer
    }

    private static func network(_ value: SettingsReader.Value, reader: SettingsReader) -> IPNetwork? {
        guard let network = IPNetwork(value.text) else {
            reader.problem("\(value.quoted) is not a network such as 10.0.0.0/8", Keys.networks, at: value)
            return nil
        }
        return network
    }

    /// Reads the `tls` block, and rejects it if no destination uses TLS.
    private static func httpSettings(
        for destinations: [SettingsReader.Value],
        reader: SettingsReader
    ) -> HTTPClientSettings {
        let block = reader.tlsBlock(over: reader.context.sharedTLS.withoutClientCertificate)
        let usesTLS = destinations.map { $0.text.lowercased().hasPrefix("https://") }
        for isTLS in usesTLS { reader.noteConnection(isTLS ? block.settings : nil) }
        if let first = destinations.first, !usesTLS.contains(true) {
            reader.reject(block, for: first, Keys.allow, fix: "use https://")
        }
        return HTTPClientSettings(tls: block.settings, proxy: reader.context.proxy)
    }

    func allows(_ url: WebhookURL) -> Bool { allowed.contains { $0.covers(url) } }

    /// Whether the host of an allowed URL may be at this address.
    ///
    /// The owner of a name can point it at any address, so only an address that the operator has written is trusted.
    func allows(address text: String, of url: WebhookURL) -> Bool {
        guard let address = IPAddress(text) else { return false }
        return IPAddress(url.host) == address || address.isPublic || networks.contains { $0.contains(address) }
    }

    /// The time until the next attempt, or nil after the last one.
    ///
    /// - Parameter requested: The receiver's `Retry-After`, which can lengthen the delay to at most an hour.
    func delay(afterAttempt attempt: Int, requested: Duration?) -> Duration? {
        guard retry.indices.contains(attempt - 1) else { return nil }
        // Jitter keeps the retries of an outage from arriving together.
        let scheduled = retry[attempt - 1] * Double.random(in: 1...1.2)
        return max(scheduled, min(requested ?? .zero, .seconds(3600)))
    }
}
