import ChardIO

/// Where a connection finds its server; looked up anew for each attempt to connect.
enum RedisLocation {
    case unix(path: String)
    /// One that the settings name, or where service discovery has found it. Of several, each attempt takes the next.
    case configured([ServerAddress])
    /// This server and no other, such as a node that its cluster has named.
    case exactly(ServerAddress)
    /// Whichever is the master now.
    case master(RedisSentinels)

    /// Where the addresses come from.
    enum Source {
        case known(RedisAddress)
        case lookup(@Sendable () throws(LookupFailure) -> [RedisAddress])
    }

    /// - Parameter attempt: Counted from 0.
    func source(attempt: Int, limit: Duration) -> Source {
        switch self {
        case .unix(let path): .known(.unix(path: path))
        case .configured(let servers):
            Self.source(ServerDirectory.shared.current(servers[attempt % servers.count], .redis))
        case .exactly(let server): Self.source(server)
        case .master(let sentinels):
            // Somewhat earlier than the look-up is given up, or nobody would hear what the sentinels lack.
            .lookup { () throws(LookupFailure) in try sentinels.findMaster(attempt: attempt, limit: limit * 3 / 4) }
        }
    }

    private static func source(_ server: ServerAddress) -> Source {
        guard !HostResolver.isNumeric(server.host) else {
            return .known(.tcp(ip: server.host, port: server.port, name: server.host))
        }
        return .lookup { () throws(LookupFailure) in try RedisAddress.all(of: server) }
    }
}

extension RedisAddress {
    /// Blocks until the name server has answered.
    static func all(of server: ServerAddress) throws(LookupFailure) -> [RedisAddress] {
        try HostResolver.addresses(of: server.host).map { .tcp(ip: $0, port: server.port, name: server.host) }
    }
}

extension RedisURL {
    /// Where a connection goes that needs one server: of a cluster, any node.
    var location: RedisLocation {
        switch endpoint {
        case .tcp, .cluster: .configured(servers)
        case .unix(let path): .unix(path: path)
        case .sentinel(let sentinels): .master(sentinels)
        }
    }
}
