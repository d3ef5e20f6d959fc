import ChardIO

/// URLs of several servers.
extension RedisURL {
    static let sentinelScheme = "sentinel"
    static let clusterSchemes = ["redis+cluster", "rediscluster", "rediss+cluster"]

    static func cluster(_ text: String, _ scheme: String, _ defaults: TLSSettings) throws(ConnectionURLError) -> RedisURL {
        var list = try URLList(text, scheme: scheme)
        let tls = try takeTLS(from: &list.query, of: text, defaults)
        var url = RedisURL(
            endpoint: .cluster(servers(list, port: 6379)),
            user: list.user,
            password: list.password,
            database: try database(list.path, of: text),
            tls: tls
        )
        guard url.database == 0 else {
            throw ConnectionURLError(
                url: text,
                reason:
                    """
                    a Redis Cluster has only database 0; end the URL with /0, and use key_prefix to separate \
                    deployments
                    """
            )
        }
        url.ignoredParameters = list.query.map(\.name)
        return url
    }

    static func sentinel(_ text: String, _ defaults: TLSSettings) throws(ConnectionURLError) -> RedisURL {
        var list = try URLList(text, scheme: sentinelScheme)
        let tls = try takeTLS(from: &list.query, of: text, defaults)
        var sentinels = RedisSentinels(servers: servers(list, port: 26379), master: "", tls: tls)
        var ignored: [String] = []
        var number = list.path
        for (name, value) in list.query {
            switch name {
            case "master_name": sentinels.master = value
            case "sentinel_username": sentinels.user = value
            case "sentinel_password": sentinels.password = value
            case "sentinel_ssl" where isTrue(value) && tls == nil:
                throw ConnectionURLError(url: text, reason: "sentinel_ssl needs ssl=true as well")
            case "sentinel_ssl": sentinels.tls = isTrue(value) ? tls : nil
            case "virtual_host", "db": number = number.isEmpty ? value : number
            default: ignored.append(name)
            }
        }
        guard !sentinels.master.isEmpty else {
            throw ConnectionURLError(
                url: text,
                reason: "the master name is missing; add it to the URL, e.g. ?master_name=mymaster"
            )
        }
        var url = RedisURL(
            endpoint: .sentinel(sentinels),
            user: list.user,
            password: list.password,
            database: try database(number, of: text),
            tls: tls
        )
        url.ignoredParameters = ignored
        return url
    }

    private static func servers(_ list: URLList, port: Int) -> [ServerAddress] {
        list.hosts.map { ServerAddress($0.host ?? "localhost", $0.port ?? port) }
    }
}
