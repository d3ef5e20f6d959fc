import ChardIO

/// The sentinels that know which of several Redis servers is the master now (redis.io, "High availability with Redis
/// Sentinel").
public struct RedisSentinels: Sendable, Hashable {
    /// Asked in turn.
    public var servers: [ServerAddress]
    /// The name under which they watch the master.
    public var master: String
    /// Who we are to the sentinels themselves, which need not be who we are to Redis.
    public var user: String?
    public var password: String?
    /// How to speak TLS to them; nil: not at all.
    public var tls: TLSSettings?

    public init(
        servers: [ServerAddress],
        master: String,
        user: String? = nil,
        password: String? = nil,
        tls: TLSSettings? = nil
    ) {
        self.servers = servers
        self.master = master
        self.user = user
        self.password = password
        self.tls = tls
    }
}
