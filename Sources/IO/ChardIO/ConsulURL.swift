/// Where a Consul agent is: `http://127.0.0.1:8500` or `https://host:8501`.
///
/// Without a scheme it is http, as in `CONSUL_HTTP_ADDR`. A token stands in a setting of its own, so the URL has no
/// secrets; a password in it is refused.
public struct ConsulURL: Sendable, Hashable, CustomStringConvertible {
    public let tls: Bool
    public let host: String
    public let port: Int

    /// Reads one URL. Throws `ConnectionURLError`.
    public init(_ text: String) throws(ConnectionURLError) {
        let parts = try URLParts(text.contains("://") ? text : "http://" + text)
        guard parts.scheme == "http" || parts.scheme == "https", let host = parts.host else {
            throw ConnectionURLError(url: text, reason: "use http://host:8500 or https://host:8501 for a Consul agent")
        }
        guard parts.user == nil, parts.password == nil else {
            throw ConnectionURLError(url: text, reason: "the URL must not contain a token; set consul.token instead")
        }
        guard parts.path.allSatisfy({ $0 == "/" }) else {
            throw ConnectionURLError(url: text, reason: "the agent's URL must not have a path")
        }
        tls = parts.scheme == "https"
        self.host = host
        port = parts.port ?? (tls ? 8501 : 8500)
    }

    public var description: String { "\(tls ? "https" : "http")://\(URLParts.bracketed(host)):\(port)" }
}
