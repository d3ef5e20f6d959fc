import ChardIO

/// The URL of a webhook, or an entry of `webhooks.allow`.
///
/// It accepts less than URL parsers do, so that the gateway, libcurl and the receiver cannot disagree about its meaning.
struct WebhookURL: Sendable, Hashable {
    let scheme: String
    /// In lower case, without brackets. In an entry of `webhooks.allow` it may start with `*.`.
    let host: String
    let port: Int
    let path: String
    let hasQuery: Bool

    static let maxLength = 2000
    static let form =
        "an http or https URL with encoded special characters, and without a user name, a fragment or a .. segment"

    private static let unreserved = Set("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~".utf8)
    private static let allowed = unreserved.union(":/?[]@!$&'()*+,;=%".utf8)

    init?(_ text: String, isPattern: Bool = false) {
        guard text.utf8.count <= Self.maxLength, text.utf8.allSatisfy(Self.allowed.contains),
            let scheme = ["http", "https"].first(where: { text.hasPrefix("\($0)://") })
        else { return nil }
        let rest = text.dropFirst(scheme.count + 3)
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let path = rest.dropFirst(authority.count).prefix { $0 != "?" }
        guard let (host, port) = Self.server(authority.lowercased(), isPattern: isPattern), Self.isPlain(path)
        else { return nil }
        (self.scheme, self.host, self.port) = (scheme, host, port ?? (scheme == "https" ? 443 : 80))
        self.path = path.isEmpty ? "/" : String(path)
        hasQuery = rest.contains("?")
    }

    /// The server without the path and the query, which may contain secrets.
    var origin: String { "\(scheme)://\(host.contains(":") ? "[\(host)]" : host):\(port)" }

    var isWildcard: Bool { host.hasPrefix("*.") }

    /// Whether `url` is on this server, and at or below this path.
    func covers(_ url: WebhookURL) -> Bool {
        guard scheme == url.scheme, port == url.port,
            isWildcard ? url.host.hasSuffix(host.dropFirst()) && !HostResolver.isNumeric(url.host) : host == url.host
        else { return false }
        return url.path == path || url.path.hasPrefix(path.hasSuffix("/") ? path : path + "/")
    }

    private static func server(_ authority: String, isPattern: Bool) -> (String, Int?)? {
        let host: String
        let rest: Substring
        if authority.hasPrefix("["), let end = authority.firstIndex(of: "]") {
            host = String(authority[..<end].dropFirst())
            rest = authority[end...].dropFirst()
            guard host.contains(":"), HostResolver.isNumeric(host) else { return nil }
        } else {
            host = String(authority.prefix { $0 != ":" })
            rest = authority.dropFirst(host.count)
            let name = host.dropFirst(isPattern && host.hasPrefix("*.") ? 2 : 0)
            let labels = name.split(separator: ".", omittingEmptySubsequences: false)
            guard labels.allSatisfy({ !$0.isEmpty && $0.utf8.allSatisfy(unreserved.contains) }) else { return nil }
        }
        if rest.isEmpty { return (host, nil) }
        guard rest.first == ":", rest.dropFirst().allSatisfy(\.isNumber), let port = UInt16(rest.dropFirst()), port > 0
        else { return nil }
        return (host, Int(port))
    }

    /// Whether no server can read the path as leaving its prefix. Some decode twice, and some ignore what follows a `;`.
    private static func isPlain(_ path: Substring) -> Bool {
        let path = path.lowercased().replacing("%2e", with: ".")
        return !["%2f", "%5c", "%25", "%00"].contains { path.contains($0) }
            && !path.split(separator: "/").contains { $0 == "." || $0.hasPrefix("..") }
    }
}
