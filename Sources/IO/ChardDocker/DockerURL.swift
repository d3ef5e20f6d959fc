import ChardIO

/// Where a Docker Engine's API is: `unix:///var/run/docker.sock`, `tcp://manager:2375`, or `https://manager:2376`.
///
/// As in `DOCKER_HOST`; with certificates `tcp://` means TLS, as Docker's own client takes it.
public struct DockerURL: Sendable, Hashable, CustomStringConvertible {
    public enum Place: Sendable, Hashable {
        /// The path of a socket.
        case unix(String)
        case tcp(tls: Bool, host: String, port: Int)
    }

    public let place: Place

    /// The socket that an engine has by itself.
    public static let local = DockerURL(place: .unix("/var/run/docker.sock"))

    private init(place: Place) { self.place = place }

    /// Reads one URL. Throws `ConnectionURLError`.
    ///
    /// - Parameter tls: Whether `tcp://` means TLS.
    public init(_ text: String, tls: Bool = false) throws(ConnectionURLError) {
        let parts = try URLParts(text)
        let advice = "use unix:///var/run/docker.sock, tcp://host:2375 or https://host:2376 for a Docker Engine"
        if parts.scheme == "unix" {
            guard parts.host == nil, !parts.path.isEmpty else { throw ConnectionURLError(url: text, reason: advice) }
            place = .unix("/" + parts.path)
            return
        }
        guard ["tcp", "http", "https"].contains(parts.scheme), let host = parts.host, parts.user == nil,
            parts.path.allSatisfy({ $0 == "/" })
        else { throw ConnectionURLError(url: text, reason: advice) }
        let isSecure = parts.scheme == "https" || parts.scheme == "tcp" && tls
        place = .tcp(tls: isSecure, host: host, port: parts.port ?? (isSecure ? 2376 : 2375))
    }

    public var description: String {
        switch place {
        case .unix(let path): "unix://\(path)"
        case .tcp(let tls, let host, let port): "\(tls ? "https" : "http")://\(URLParts.bracketed(host)):\(port)"
        }
    }

    package var isTLS: Bool { if case .tcp(tls: true, _, _) = place { true } else { false } }

    /// What stands in front of a path. The engine wants to be named, also where a socket has no name.
    var root: String {
        if case .unix = place { "http://docker" } else { description }
    }
}
