import ChardIO
import ChardRedis

extension BrokerURL {
    /// Whether the text begins with one of the schemes of Redis.
    static func isRedis(_ text: String) -> Bool {
        let scheme = text.drop(while: \.isWhitespace).prefix { $0 != ":" }.lowercased()
        return text.contains("://") && (scheme.hasPrefix("redis") || ["sentinel", "socket", "unix"].contains(scheme))
    }

    /// Whether the `;` in the text separates the sentinels of one broker, and not several brokers.
    static func isSentinel(_ text: String) -> Bool {
        text.drop(while: \.isWhitespace).lowercased().hasPrefix("sentinel://")
    }

    /// Parses a Redis URL. `host` and `port` are those of the first server, and `virtualHost` is the database's number.
    init(redis text: String, tls defaults: TLSSettings) throws(ConnectionURLError) {
        let scheme = text.prefix { $0 != ":" }.lowercased()
        guard !scheme.contains("cluster") else {
            throw ConnectionURLError(
                url: text,
                reason:
                    """
                    Celery cannot use a Redis Cluster as a broker; use a single server or Sentinel, or name one node \
                    with redis:// and give broker.redis.key_prefix a hash tag of its slots, such as {celery}
                    """
            )
        }
        guard ["redis", "rediss", "redis+socket", "redis+unix", "sentinel", "socket", "unix"].contains(scheme) else {
            throw Self.unknownScheme(scheme, of: text)
        }

        let url = try RedisURL(text, tls: defaults)
        var host = url.servers.first?.host ?? ""
        if case .unix(let path) = url.endpoint { host = path }
        self.init(
            tls: url.tls != nil,
            host: host,
            port: url.servers.first?.port ?? 0,
            user: url.user ?? "",
            password: url.password ?? "",
            virtualHost: String(url.database)
        )
        redis = url
        ignoredParameters = url.ignoredParameters
    }

    static func unknownScheme(_ scheme: String, of text: String) -> ConnectionURLError {
        ConnectionURLError(
            url: text,
            reason:
                """
                unknown scheme "\(scheme)" for a broker; use amqp:// or amqps:// (RabbitMQ), or redis://, rediss://, \
                redis+socket:// or sentinel:// (Redis and Valkey)
                """
        )
    }
}

extension BrokerSettings {
    /// Whether the broker is Redis or Valkey. All URLs are of one kind.
    package var isRedis: Bool { urls.first?.redis != nil }
}
