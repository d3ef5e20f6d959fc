import ChardHTTP
import ChardIO

/// Where a vector store is: `chroma://host:port/tenant/database` or `qdrant://host:port`.
///
/// Defaults: ports 8000 (Chroma) and 6333 (Qdrant), tenant `default_tenant`, database `default_database`.
/// `chroma+https` and `qdrant+https` speak TLS. A path of Qdrant's is kept, for servers behind a proxy. A key stands in a
/// setting of its own, so the URL has no secrets; a password in it is refused.
package struct VectorStoreURL: Sendable, Hashable, CustomStringConvertible {
    package enum Engine: String, Sendable, Hashable {
        case chroma, qdrant
    }

    package let engine: Engine
    package let tls: Bool
    package let host: String
    package let port: Int
    /// Without slashes at either end.
    package let path: [String]
    package var client = HTTPClientSettings()

    /// Reads one URL. Throws `ConnectionURLError`.
    package init(_ text: String) throws(ConnectionURLError) {
        let parts = try URLParts(text)
        let scheme = parts.scheme.split(separator: "+", omittingEmptySubsequences: false).map(String.init)
        guard let engine = Engine(rawValue: scheme[0]), scheme.count == 1 || scheme.dropFirst() == ["https"] else {
            throw ConnectionURLError(
                url: text,
                reason: "a vector store URL is chroma://host:port or qdrant://host:port; add +https for TLS"
            )
        }
        guard parts.user == nil, parts.password == nil else {
            throw ConnectionURLError(url: text, reason: "the URL must not contain a key; set api_key instead")
        }
        self.engine = engine
        tls = scheme.count == 2
        host = parts.host ?? "localhost"
        port = parts.port ?? (engine == .chroma ? 8000 : 6333)
        path = parts.path.split(separator: "/").map(String.init)
        guard engine == .qdrant || path.isEmpty || path.count == 2 else {
            throw ConnectionURLError(url: text, reason: "the path must be /tenant/database or empty")
        }
    }

    package var description: String {
        let path = path.map { "/" + URLParts.encode($0) }.joined()
        return "\(engine)\(tls ? "+https" : "")://\(URLParts.bracketed(host)):\(port)\(path)"
    }

    var root: String { "\(tls ? "https" : "http")://\(URLParts.bracketed(host)):\(port)" }
}
