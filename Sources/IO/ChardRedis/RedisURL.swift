import ChardIO

/// Where a Redis server is and who we are to it.
///
/// Read as Celery reads `result_backend` (`celery/backends/redis.py` _params_from_url):
/// `redis://user:password@host:port/db`, `redis+socket:///path/to/redis.sock?virtual_host=db`, `unix:///path?db=1`.
/// Defaults: `localhost`, 6379, database 0, no password. `rediss://` is the same by TLS, see `RedisURL+TLS.swift`.
/// `description` masks the password.
///
/// Several servers: `redis+cluster://user:password@a:6379,b:6379/0` names some nodes of a Redis Cluster, which know the
/// others. `sentinel://:password@a:26379;sentinel://b:26379/0?master_name=mymaster` names sentinels; user and password
/// are those of Redis, as in Celery, and `sentinel_username` and `sentinel_password` those of the sentinels. By TLS they
/// are `rediss+cluster://` and `sentinel://…&ssl=true`.
public struct RedisURL: Sendable, Hashable, CustomStringConvertible {
    /// How to reach the server.
    public enum Endpoint: Sendable, Hashable {
        case tcp(host: String, port: Int)
        case unix(path: String)
        case sentinel(RedisSentinels)
        /// Some of the nodes.
        case cluster([ServerAddress])
    }

    public var endpoint: Endpoint
    public var user: String?
    public var password: String?
    public var database: Int
    /// How to speak TLS to the servers; nil: not at all.
    public var tls: TLSSettings?
    /// Names of query parameters that mean nothing here (redis-py's own), for a warning.
    public var ignoredParameters: [String] = []

    public init(
        endpoint: Endpoint,
        user: String? = nil,
        password: String? = nil,
        database: Int = 0,
        tls: TLSSettings? = nil
    ) {
        self.endpoint = endpoint
        self.user = user
        self.password = password
        self.database = database
        self.tls = tls
    }

    /// Reads one URL. Throws `ConnectionURLError`, whose text never holds the password.
    public init(_ text: String) throws(ConnectionURLError) { try self.init(text, tls: TLSSettings()) }

    /// - Parameter defaults: Used if the URL asks for TLS. Its parameters override them one by one.
    package init(_ text: String, tls defaults: TLSSettings) throws(ConnectionURLError) {
        switch text.firstRange(of: "://").map({ text[..<$0.lowerBound].lowercased() }) {
        case let scheme? where Self.clusterSchemes.contains(scheme): self = try Self.cluster(text, scheme, defaults)
        case Self.sentinelScheme: self = try Self.sentinel(text, defaults)
        default: self = try Self(single: text, defaults)
        }
    }

    private init(single text: String, _ defaults: TLSSettings) throws(ConnectionURLError) {
        var parts = try URLParts(text)
        var databaseText = ""
        switch parts.scheme {
        case "redis", "rediss":
            tls = try Self.takeTLS(from: &parts.query, of: text, defaults)
            endpoint = .tcp(host: parts.host ?? "localhost", port: parts.port ?? 6379)
            databaseText = parts.path
        case "redis+socket", "socket", "unix", "redis+unix":
            guard !parts.path.isEmpty, parts.host == nil else {
                throw ConnectionURLError(
                    url: text,
                    reason: "a socket path must follow three slashes, e.g. redis+socket:///run/redis/redis.sock"
                )
            }
            if let name = parts.query.first(where: { $0.name.hasPrefix("ssl") })?.name {
                throw ConnectionURLError(url: text, reason: "\(name) does not apply to a Unix socket; remove it")
            }
            endpoint = .unix(path: "/" + parts.path)
        case let scheme:
            throw ConnectionURLError(
                url: text,
                reason:
                    "unknown scheme \"\(scheme)\" for a result backend; use redis://host:6379/0, rediss:// for TLS, "
                    + "redis+socket:///path, sentinel:// or redis+cluster://"
            )
        }
        user = parts.user
        password = parts.password
        database = 0
        for (name, value) in parts.query {
            switch name {
            case "virtual_host", "db": databaseText = databaseText.isEmpty ? value : databaseText
            case "password": password = password ?? value
            case "username": user = user ?? value
            default: ignoredParameters.append(name)
            }
        }
        database = try Self.database(databaseText, of: text)
    }

    /// The URL with `**` for the password.
    public var description: String {
        let secret = password == nil ? "" : ":**"
        let name = user.map { URLParts.encode($0) } ?? ""
        let scheme = tls == nil ? "redis" : "rediss"
        let userinfo = user == nil && password == nil ? "" : name + secret + "@"
        switch endpoint {
        case .tcp(let host, let port):
            return "\(scheme)://\(userinfo)\(URLParts.bracketed(host)):\(port)/\(database)"
        case .unix(let path): return "redis+socket://\(userinfo)\(path)?virtual_host=\(database)"
        case .cluster(let nodes):
            return "\(scheme)+cluster://\(userinfo)\(nodes.map(\.description).joined(separator: ","))/\(database)"
        case .sentinel(let sentinels):
            let servers = sentinels.servers.map(\.description).joined(separator: ";sentinel://")
            let master = URLParts.encode(sentinels.master)
            return "sentinel://\(userinfo)\(servers)/\(database)?master_name=\(master)\(tls == nil ? "" : "&ssl=true")"
        }
    }

    static func database(_ text: String, of url: String) throws(ConnectionURLError) -> Int {
        let digits = text.drop { $0 == "/" }.prefix { $0 != "/" }
        guard !digits.isEmpty else { return 0 }
        guard digits.allSatisfy({ $0.isASCII && $0.isNumber }), let number = Int(digits), number <= Int(Int32.max)
        else {
            throw ConnectionURLError(
                url: url,
                reason: "the database must be a number such as 0, as in redis://host:6379/0"
            )
        }
        return number
    }
}
