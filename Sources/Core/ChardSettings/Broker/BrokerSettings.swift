public import ChardIO
import ChardRedis
import Foundation

/// Where the broker is and how to stay connected to it (`broker:` in queues.yaml).
public struct BrokerSettings: Sendable, Hashable {
    /// The order in which several URLs are tried.
    public enum Failover: String, Sendable, Hashable, CaseIterable {
        case roundRobin = "round_robin"
        case shuffle
    }

    /// At least one.
    public var urls: [BrokerURL] = [BrokerURL()]
    /// Seconds between AMQP heartbeats, 0 for none; a URL's own `heartbeat` wins.
    public var heartbeat = 30
    public var connectTimeout: Duration = .seconds(5)
    /// How long a publish waits for the broker's confirm.
    public var publishTimeout: Duration = .seconds(30)
    /// Whether senders tell monitors of each task that they send; Celery's task_send_sent_event.
    public var sendSentEvent = false
    public var failover = Failover.roundRobin
    /// What the exchanges of remote control are called, without `.pidbox`; Celery's control_exchange.
    public var controlExchange = "celery"
    /// Where events go; Celery's event_exchange.
    public var eventExchange = "celeryev"
    /// For `amqps://` and `rediss://` URLs. A URL's parameters override these one by one.
    public var tls = TLSSettings()
    package var redis = RedisBrokerSettings()

    public init() {}

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Broker.self
        let block = reader.tlsBlock()
        let found = Self.urls(reader, block.settings)
        urls = found ?? urls
        let redisReader = reader.section(ConfigKeys.RedisBroker.section, known: ConfigKeys.RedisBroker.all)
        redis = RedisBrokerSettings(reading: redisReader)
        if !isRedis, redisReader.setsAny(ConfigKeys.RedisBroker.all) {
            reader.context.warning("\(redisReader.path) has no effect, because the broker is RabbitMQ")
        }
        heartbeat = reader.integer(keys.heartbeat, in: 0...3600) ?? heartbeat
        connectTimeout =
            reader.duration(keys.connectTimeout, in: .milliseconds(100) ... .seconds(600)) ?? connectTimeout
        publishTimeout =
            reader.duration(keys.publishTimeout, in: .milliseconds(100) ... .seconds(3600)) ?? publishTimeout
        sendSentEvent = reader.flag(keys.sendSentEvent) ?? sendSentEvent
        failover = reader.choice(keys.failover, of: Failover.self) ?? failover
        controlExchange = Self.exchange(reader, keys.controlExchange) ?? controlExchange
        eventExchange = Self.exchange(reader, keys.eventExchange) ?? eventExchange
        readSecurity(reader, block, hasURLs: found != nil)
    }

    private mutating func readSecurity(_ reader: SettingsReader, _ block: TLSBlock, hasURLs: Bool) {
        let keys = ConfigKeys.Broker.self
        tls = block.settings
        let method = reader.choice(keys.loginMethod, of: BrokerURL.LoginMethod.self)
        let given = reader.values(keys.url, separator: ";")?.first ?? reader.values(keys.urls)?.first
        // An invalid URL has been reported, and the default has taken its place.
        guard given == nil || hasURLs else { return }
        if !urls.contains(where: \.tls) {
            let fix = isRedis ? "use rediss://, or add ssl=true to sentinel://" : "use amqps://"
            reader.reject(block, for: given, reader.has(keys.url) || given == nil ? keys.url : keys.urls, fix: fix)
        }
        guard !isRedis else {
            if method == .external { reader.problem("external needs RabbitMQ; remove it", keys.loginMethod) }
            for url in urls.compactMap(\.redis) where !url.servers.isEmpty {
                reader.noteConnection(url.tls, hosts: url.servers.map(\.host))
            }
            return
        }
        for index in urls.indices {
            urls[index].loginMethod = urls[index].loginMethod ?? method
            let effective = urls[index].tlsSettings(over: tls)
            reader.noteConnection(effective, hosts: [urls[index].host])
            if given != nil, urls[index].loginMethod == .external, effective?.certificatePath == nil {
                let fix = "set certificate and key in broker.tls"
                reader.problem("external needs an amqps:// URL and a client certificate; \(fix)", keys.loginMethod)
            }
        }
    }

    /// A node's name stands before it in names of queues.
    private static func exchange(_ reader: SettingsReader, _ key: ConfigKey) -> String? {
        guard let value = reader.text(key) else { return nil }
        guard (1...100).contains(value.text.utf8.count), !value.text.hasPrefix("amq.") else {
            reader.problem("must be a name of 1 to 100 bytes that does not begin with amq., not \(value.quoted)", key, at: value)
            return nil
        }
        return value.text
    }

    /// `url` from a layer above the file wins over `urls` in the file.
    private static func urls(_ reader: SettingsReader, _ tls: TLSSettings) -> [BrokerURL]? {
        let keys = ConfigKeys.Broker.self
        let single = reader.values(keys.url, separator: ";")
        let isFromFile = single?.first?.isFromFile ?? true
        let several = isFromFile ? reader.values(keys.urls) : nil
        if single != nil, several != nil {
            reader.problem("set either url or urls, not both", keys.urls)
        }
        let key = several == nil ? keys.url : keys.urls
        guard var values = several ?? single else { return nil }
        if let first = values.first, BrokerURL.isSentinel(first.text) {
            values[0].text = values.map(\.text).joined(separator: ";")
            values.removeLast(values.count - 1)
        }
        let separator = isFromFile ? "," : ";"
        let list = values.map(\.text).joined(separator: separator)
        if values.count > 1, let error = ConnectionURLError.splitLogin(in: list, at: separator),
            values.dropFirst().contains(where: { !$0.text.contains("://") })
        {
            reader.problem(error.description, key, at: values[0])
            return nil
        }
        var urls: [BrokerURL] = []
        for value in values {
            do {
                urls += try BrokerURL.list(value.text, redisTLS: tls)
            } catch {
                reader.problem(error.description, key, at: value)
            }
        }
        for url in urls where !url.ignoredParameters.isEmpty {
            reader.context.warning("\(url): ignored parameters: \(url.ignoredParameters.joined(separator: ", "))")
        }
        if Set(urls.map { $0.redis == nil }).count > 1 {
            reader.problem("names both RabbitMQ and Redis; list only brokers of one kind", key)
        } else if Set(urls.map(\.redis?.database)).count > 1 {
            reader.problem("names different databases; use the same number in all URLs", key)
        }
        if values.isEmpty {
            reader.problem("must name at least one URL, e.g. amqp://guest:guest@localhost:5672//", key)
        }
        return urls.isEmpty ? nil : urls
    }
}
