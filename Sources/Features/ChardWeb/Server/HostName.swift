import Foundation
import NIOCore

/// The host in a `Host` header or a URL.
package enum HostName {
    /// The host of `host:port` or `[::1]:port`, in lower case and without brackets.
    package static func host(of authority: String) -> String {
        let text = authority.lowercased()
        if text.hasPrefix("[") { return String(text.dropFirst().prefix { $0 != "]" }) }
        return String(text.prefix { $0 != ":" })
    }

    /// Whether the host is an IP address, and not a name.
    package static func isAddress(_ host: String) -> Bool { (try? SocketAddress(ipAddress: host, port: 0)) != nil }

    /// Whether the host can only refer to this machine.
    package static func isLoopback(_ host: String) -> Bool {
        let host = host.hasPrefix("[") ? Self.host(of: host) : host.lowercased()
        return host == "localhost" || host == "::1" || (host.hasPrefix("127.") && isAddress(host))
    }

    /// Whether the URL is safe from eavesdropping and tampering: https, or http to loopback.
    package static func isSecure(url: String) -> Bool {
        guard let parts = URLComponents(string: url), let host = parts.host, !host.isEmpty else { return false }
        return parts.scheme == "https" || (parts.scheme == "http" && isLoopback(host))
    }
}
