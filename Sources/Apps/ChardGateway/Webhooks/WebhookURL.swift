import ChardIO

/// The URL of a webhook, or an entry of `webhooks.allow`.
///
/// It accepts less than URL parsers do, so that the gateway, libcurl and the receiver cannot disagree about its meaning.
struct WebhookURL: Sendable, Hashable {
    let scheme: String
    /// The host in lower case, without brackets. In an entry of `webhooks.allow` it may start with `*.`.
    let host: String
    let port: Int
    let path: String
    let hasQuery: Bool

    static let maxLength = 2000
    /// The accepted URLs in words, for error messages.
    static let form =
        "an http or https URL with encoded special characters, and without a user name, a fragment or a .. segment"

    private static let unreserved = Set("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~".utf8)
    private static let allowed = unreserved.union(":/?[]@!$&'()*+,;=%".utf8)

    /// - Parameter isPattern: Whether the host may start with `*.`.
    init?(_ text: String, isPattern: Bool = false) {
        guard text.utf8.count <= Self.maxLength, text.utf8.allSatisfy(Self.allowed.contains) else { return nil }
        guard let scheme = ["http", "https"].first(where: { text.hasPrefix("\($0)://") }) else { return nil }

        let rest = text.dropFirst(scheme.count + "://".count)
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let path = rest.dropFirst(authority.count).prefix { $0 != "?" }
        guard let (host, port) = Self.server(authority.lowercased(), isPattern: isPattern) else { return nil }
        guard Self.isPlain(path) else { return nil }

        self.scheme = scheme
        self.host = host
        self.port = port ?? (scheme == "https" ? 443 : 80)
        self.path = path.isEmpty ? "/" : String(path)
        hasQuery = rest.contains("?")
    }

    /// The server without the path and the query, which may contain secrets.
    var origin: String { "\(scheme)://\(host.contains(":") ? "[\(host)]" : host):\(port)" }

    var isWildcard: Bool { host.hasPrefix("*.") }

    /// Whether `url` is on this server, and at or below this path.
    func covers(_ url: WebhookURL) -> Bool {
        guard scheme == url.scheme, port == url.port, covers(host: url.host) else { return false }
        let directory = path.hasSuffix("/") ? path : path + "/"
        return url.path == path || url.path.hasPrefix(directory)
    }

    /// A wildcard covers host names, but never an IP address.
    private func covers(host other: String) -> Bool {
        guard isWildcard else { return host == other }
        return other.hasSuffix(host.dropFirst()) && !HostResolver.isNumeric(other)
    }

    /// Splits an authority into its host and its port, if it has one.
    private static func server(_ authority: String, isPattern: Bool) -> (host: String, port: Int?)? {
        let host: String
        let rest: Substring
        if authority.hasPrefix("["), let end = authority.firstIndex(of: "]") {
            host = String(authority[..<end].dropFirst())
            rest = authority[end...].dropFirst()
            guard host.contains(":"), HostResolver.isNumeric(host) else { return nil }
        } else {
            host = String(authority.prefix { $0 != ":" })
            rest = authority.dropFirst(host.count)
            guard isHostName(host, allowsWildcard: isPattern) else { return nil }
        }

        if rest.isEmpty { return (host, nil) }
        let digits = rest.dropFirst()
        guard rest.first == ":", digits.allSatisfy(\.isNumber), let port = UInt16(digits), port > 0 else { return nil }
        return (host, Int(port))
    }

    private static func isHostName(_ host: String, allowsWildcard: Bool) -> Bool {
        let name = allowsWildcard ? host.trimmingPrefix("*.") : host[...]
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        return labels.allSatisfy { label in !label.isEmpty && label.utf8.allSatisfy(unreserved.contains) }
    }

    /// Whether no server can read the path as leaving its prefix. Some servers decode twice, and some ignore what
    /// follows a `;`.
    private static func isPlain(_ path: Substring) -> Bool {
        let path = path.lowercased().replacing("%2e", with: ".")
        let hasUnsafeEscape = ["%2f", "%5c", "%25", "%00"].contains { path.contains($0) }
        let hasDotSegment = path.split(separator: "/").contains { $0 == "." || $0.hasPrefix("..") }
        return !hasUnsafeEscape && !hasDotSegment
    }
}
