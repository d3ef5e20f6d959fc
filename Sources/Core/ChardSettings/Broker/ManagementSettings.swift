import ChardIO

/// RabbitMQ's management API, for policies and for what the broker knows about itself (`management:` in queues.yaml).
public struct ManagementSettings: Sendable, Hashable {
    /// The nodes of one cluster. If one is unavailable, the next is used. Empty: policies are not set.
    public var urls: [ManagementURL] = []
    /// The first of ``urls``. Setting it replaces them all.
    public var url: ManagementURL? {
        get { urls.first }
        set { urls = newValue.map { [$0] } ?? [] }
    }
    /// How long one request may take.
    public var timeout: Duration = .seconds(10)
    /// What RabbitMQ shall make of queues that are declared without a type; nil: whatever it does.
    public var defaultQueueType: QueueSettings.Kind?

    public init() {}

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Management.self
        timeout = reader.duration(keys.timeout, in: .milliseconds(100) ... .seconds(600)) ?? timeout
        defaultQueueType = reader.choice(keys.defaultQueueType, of: QueueSettings.Kind.self)
        let block = reader.tlsBlock()
        guard let value = reader.text(keys.url) else { return }
        do {
            // Only before a scheme, because a password can contain a semicolon.
            for text in value.text.split(separator: /\s*;\s*(?=[A-Za-z]+:\/\/|$)/) {
                var url = try ManagementURL(String(text))
                url.client = reader.httpClient(keys.url, isTLS: url.tls, host: url.host, block: block)
                urls.append(url)
            }
        } catch {
            reader.problem(error.description, keys.url, at: value)
        }
    }
}
