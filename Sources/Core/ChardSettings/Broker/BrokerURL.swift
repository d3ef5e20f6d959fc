import ChardIO
import ChardRedis

/// Where a RabbitMQ broker is and who we are to it: `amqp://user:password@host:port/vhost?heartbeat=30`.
///
/// Read as Celery reads `broker_url` (`kombu/utils/url.py`, `kombu/connection.py`): schemes `amqp`, `pyamqp` and
/// `librabbitmq` are plain (port 5672), `amqps` is TLS (port 5671); user and password default to `guest`, host to
/// `localhost`; no path, `/` and `//` all mean the virtual host `/`, `/name` means `name`. Percent-encoding is undone.
/// `description` masks the password. The URLs of a Redis broker are those of `RedisURL`.
public struct BrokerURL: Sendable, Hashable, CustomStringConvertible {
    public var tls: Bool
    public var host: String
    public var port: Int
    public var user: String
    public var password: String
    public var virtualHost: String
    /// Seconds between AMQP heartbeats that the URL asks for; 0 switches them off, nil leaves the choice to others.
    public var heartbeat: Int?
    /// Seconds to wait for the connection, when the URL says so (`connect_timeout`).
    public var connectTimeout: Int?
    /// TLS files that the URL names by kombu's `ssl_ca_certs`, `ssl_certfile`, `ssl_keyfile`, `ssl_cert_reqs`,
    /// `ssl_check_hostname`; nil when it names none.
    public var tlsSettings: TLSSettings? {
        get { tlsParameters.isEmpty ? nil : tlsParameters.applied(to: TLSSettings()) }
        set { tlsParameters = BrokerTLSParameters(assigned: newValue) }
    }
    private var tlsParameters = BrokerTLSParameters()
    /// How to log in. Nil means `plain`.
    public var loginMethod: LoginMethod?
    /// Names of query parameters that mean nothing here, for a warning.
    public var ignoredParameters: [String] = []
    /// Nil for RabbitMQ. Otherwise connections use only this, and the other properties describe it.
    package var redis: RedisURL?

    /// A SASL mechanism.
    public enum LoginMethod: String, Sendable, Hashable, CaseIterable {
        /// With user and password.
        case plain
        /// With the client certificate.
        case external
    }

    public init(
        tls: Bool = false,
        host: String = "localhost",
        port: Int? = nil,
        user: String = "guest",
        password: String = "guest",
        virtualHost: String = "/",
        heartbeat: Int? = nil
    ) {
        self.tls = tls
        self.host = host
        self.port = port ?? (tls ? 5671 : 5672)
        self.user = user
        self.password = password
        self.virtualHost = virtualHost
        self.heartbeat = heartbeat
    }

    /// Reads one URL. Throws `ConnectionURLError`, whose text never holds the password.
    public init(_ text: String) throws(ConnectionURLError) { try self.init(text, redisTLS: TLSSettings()) }

    private init(_ text: String, redisTLS: TLSSettings) throws(ConnectionURLError) {
        guard !Self.isRedis(text) else {
            try self.init(redis: text, tls: redisTLS)
            return
        }
        let parts = try URLParts(text)
        let tls: Bool
        switch parts.scheme {
        case "amqp", "pyamqp", "librabbitmq":
            tls = parts.query.contains { $0.name == "ssl" && !["", "0", "false", "no"].contains($0.value.lowercased()) }
        case "amqps", "pyamqps": tls = true
        default: throw Self.unknownScheme(parts.scheme, of: text)
        }
        self.init(
            tls: tls,
            host: parts.host ?? "localhost",
            port: parts.port,
            user: parts.user ?? "guest",
            password: parts.password ?? "guest",
            virtualHost: parts.path.isEmpty ? "/" : parts.path
        )
        guard virtualHost.utf8.count <= 255 else {
            throw ConnectionURLError(url: text, reason: "the virtual host is longer than 255 bytes")
        }
        for (name, value) in parts.query {
            try read(parameter: name, value: value, of: text)
            guard tls || tlsParameters.isEmpty && loginMethod != .external else {
                throw ConnectionURLError(url: text, reason: "\(name) needs TLS; start the URL with amqps://")
            }
        }
        guard tlsParameters.keyPath == nil || tlsParameters.certificatePath != nil else {
            throw ConnectionURLError(url: text, reason: "ssl_keyfile needs ssl_certfile as well")
        }
    }

    /// The configured settings with this URL's parameters applied, or nil if the URL does not use TLS.
    package func tlsSettings(over configured: TLSSettings) -> TLSSettings? {
        if let redis { return redis.tls }
        return tls ? tlsParameters.applied(to: configured) : nil
    }

    /// Reads URLs separated by `;`, as Celery's `broker_url` allows. Throws for the first bad one, or when there is
    /// none.
    public static func list(_ text: String) throws(ConnectionURLError) -> [BrokerURL] {
        try list(text, redisTLS: TLSSettings())
    }

    static func list(_ text: String, redisTLS: TLSSettings) throws(ConnectionURLError) -> [BrokerURL] {
        if isSentinel(text) { return [try BrokerURL(String(text.drop(while: \.isWhitespace)), redisTLS: redisTLS)] }
        if let error = ConnectionURLError.splitLogin(in: text, at: ";") { throw error }
        var urls: [BrokerURL] = []
        for piece in text.split(separator: ";") {
            let trimmed = piece.drop { $0.isWhitespace }
            guard !trimmed.isEmpty else { continue }
            let end = trimmed.lastIndex { !$0.isWhitespace } ?? trimmed.startIndex
            urls.append(try BrokerURL(String(trimmed[...end]), redisTLS: redisTLS))
        }
        guard !urls.isEmpty else {
            throw ConnectionURLError(url: text, reason: "no broker URL; use amqp://user:password@host:5672/vhost")
        }
        return urls
    }

    /// The URL with `**` for the password, as kombu's `as_uri` prints it.
    public var description: String {
        if let redis { return redis.description }
        let scheme = tls ? "amqps" : "amqp"
        let vhost = URLParts.encode(virtualHost, keeping: "/")
        return "\(scheme)://\(URLParts.encode(user)):**@\(URLParts.bracketed(host)):\(port)/\(vhost)"
    }

    private mutating func read(parameter: String, value: String, of url: String) throws(ConnectionURLError) {
        switch parameter {
        case "heartbeat": heartbeat = try Self.seconds(value, of: parameter, in: 0...65535, url)
        case "connect_timeout", "connection_timeout":
            connectTimeout = try Self.seconds(value, of: parameter, in: 1...3600, url)
        case "ssl_ca_certs", "cacertfile": tlsParameters.authorityPath = value
        case "ssl_certfile", "certfile": tlsParameters.certificatePath = value
        case "ssl_keyfile", "keyfile": tlsParameters.keyPath = value
        case "ssl_check_hostname": tlsParameters.verifiesHostname = value.lowercased() != "false"
        case "ssl_cert_reqs", "verify": tlsParameters.verifiesPeer = try Self.verification(value, of: parameter, url)
        case "ssl": break
        case "login_method", "auth_mechanism":
            loginMethod = value.lowercased() == "amqplain" ? .plain : LoginMethod(rawValue: value.lowercased())
            if loginMethod == nil { throw ConnectionURLError(url: url, reason: "\(parameter) must be PLAIN or EXTERNAL") }
        case _ where ["ssl", "tls", "server_name_indication"].contains(where: parameter.lowercased().hasPrefix):
            throw ConnectionURLError(url: url, reason: "\(parameter) is not supported; use the settings in broker.tls")
        default: ignoredParameters.append(parameter)
        }
    }

    private static func seconds(
        _ value: String,
        of name: String,
        in range: ClosedRange<Int>,
        _ url: String
    ) throws(ConnectionURLError) -> Int {
        guard let number = Double(value), number.isFinite, let seconds = Int(exactly: number.rounded()),
            range.contains(seconds)
        else {
            throw ConnectionURLError(
                url: url,
                reason: "\(name) must be a number of seconds from \(range.lowerBound) to \(range.upperBound)"
            )
        }
        return seconds
    }

    private static func verification(_ value: String, of name: String, _ url: String) throws(ConnectionURLError) -> Bool
    {
        switch value.lowercased() {
        // For a client, Python's CERT_OPTIONAL means the same as CERT_REQUIRED.
        case "cert_required", "required", "verify_peer", "cert_optional", "optional": return true
        case "cert_none", "none", "verify_none": return false
        default:
            throw ConnectionURLError(url: url, reason: "\(name) must be CERT_REQUIRED, CERT_OPTIONAL or CERT_NONE")
        }
    }
}
