/// A forward proxy for HTTP requests, and the hosts that are reached without it.
package struct HTTPProxy: Sendable, Hashable, CustomStringConvertible, CustomReflectable {
    /// An entry of `no_proxy`.
    package enum Exception: Sendable, Hashable {
        /// Matches the name itself and all names below it.
        case domain(String)
        /// Matches only URLs that contain an address. Names are not resolved.
        case network(IPNetwork)

        package init?(_ text: String) {
            if let network = IPNetwork(text) {
                self = .network(network)
                return
            }
            let name = text.lowercased().trimmingPrefix("*.").trimmingPrefix(".")
            let isName = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
            guard isName, !name.isEmpty else { return nil }
            self = .domain(String(name))
        }

        func matches(_ host: String) -> Bool {
            switch self {
            case .domain(let name): host == name || host.hasSuffix(".\(name)")
            case .network(let network): IPAddress(host).map(network.contains) ?? false
            }
        }
    }

    package let server: ServerAddress
    package let user: String?
    package let password: String?
    /// Whether the connection to the proxy itself uses TLS.
    package let isTLS: Bool
    package var tls = TLSSettings()
    package var exceptions: [Exception] = []

    /// These hosts are never proxied, because to the proxy they would mean its own machine.
    private static let loopbackHosts: Set = ["localhost", "127.0.0.1", "::1"]

    package init(_ text: String) throws(ConnectionURLError) {
        let parts = try URLParts(text)
        guard ["http", "https"].contains(parts.scheme), let host = parts.host, parts.path.isEmpty, parts.query.isEmpty
        else {
            throw ConnectionURLError(url: text, reason: "a proxy URL is http://host:port or https://host:port")
        }
        isTLS = parts.scheme == "https"
        server = ServerAddress(host, parts.port ?? (isTLS ? 443 : 80))
        user = parts.user
        password = parts.password
    }

    /// The URL without user and password.
    package var description: String { "\(isTLS ? "https" : "http")://\(server)" }

    /// Keeps the password out of `dump`.
    package var customMirror: Mirror { Mirror(self, children: ["url": description]) }

    /// Whether requests to this host go through the proxy.
    package func isUsed(for host: String) -> Bool {
        let host = (host.hasSuffix(".") ? String(host.dropLast()) : host).lowercased()
        return !Self.loopbackHosts.contains(host) && !exceptions.contains { $0.matches(host) }
    }
}
