import ChardIO

/// An endpoint after name resolution: what a socket connects to.
enum RedisAddress: Sendable, Hashable {
    /// `name` is the host that was asked for, which its certificate has to name.
    case tcp(ip: String, port: Int, name: String)
    case unix(path: String)
}

extension RedisURL {
    /// Where the server is, for people: without user and password.
    var endpointDescription: String {
        switch endpoint {
        case .tcp(let host, let port): ServerAddress(host, port).description
        case .unix(let path): path
        case .sentinel(let sentinels): "\(sentinels.master) (sentinels \(Self.list(sentinels.servers)))"
        case .cluster(let nodes): "cluster \(Self.list(nodes))"
        }
    }

    /// Its host and port, those of a cluster's nodes, or those of the sentinels that say where it is; empty for a socket.
    package var servers: [ServerAddress] {
        switch endpoint {
        case .tcp(let host, let port): [ServerAddress(host, port)]
        case .cluster(let nodes): nodes
        case .sentinel(let sentinels): sentinels.servers
        case .unix: []
        }
    }

    /// Whether another server takes over when this one dies.
    package var hasSuccessors: Bool {
        switch endpoint {
        case .tcp, .unix: false
        case .sentinel, .cluster: true
        }
    }

    private static func list(_ servers: [ServerAddress]) -> String {
        servers.map(\.description).joined(separator: ", ")
    }
}
