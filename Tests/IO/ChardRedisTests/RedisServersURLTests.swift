import Testing

@testable import ChardIO
@testable import ChardRedis

/// URLs that name several Redis servers.
@Suite struct RedisServersURLTests {
    private static let sentinels = RedisSentinels(
        servers: [ServerAddress("a", 26379), ServerAddress("b", 5)],
        master: "mymaster"
    )

    @Test(arguments: [
        ("redis+cluster://a,b:7/0", RedisURL(endpoint: .cluster([ServerAddress("a", 6379), ServerAddress("b", 7)]))),
        (
            "redis+cluster://a;redis+cluster://b:7",
            RedisURL(endpoint: .cluster([ServerAddress("a", 6379), ServerAddress("b", 7)]))
        ),
        ("redis+cluster://a; b:7", RedisURL(endpoint: .cluster([ServerAddress("a", 6379), ServerAddress("b", 7)]))),
        (
            "redis+cluster://u:p%40@[::1]:1,a:2/0",
            RedisURL(endpoint: .cluster([ServerAddress("::1", 1), ServerAddress("a", 2)]), user: "u", password: "p@")
        ),
        ("sentinel://a;sentinel://b:5/0?master_name=mymaster", RedisURL(endpoint: .sentinel(sentinels))),
        (
            "sentinel://:pw@a:26379/3;sentinel://b:5/3?master_name=mymaster",
            RedisURL(endpoint: .sentinel(sentinels), password: "pw", database: 3)
        ),
    ])
    func read(text: String, url: RedisURL) throws {
        #expect(try RedisURL(text) == url)
        var known = url
        known.password = url.password.map { _ in "**" }
        #expect(try RedisURL(url.description) == known)
    }

    @Test func sentinelsHaveAPasswordOfTheirOwn() throws {
        let url = try RedisURL("sentinel://:SECRET@a?master_name=m&sentinel_username=u&sentinel_password=HIDDEN&x=1")
        guard case .sentinel(let sentinels) = url.endpoint else { return #expect(Bool(false)) }
        #expect(sentinels.user == "u" && sentinels.password == "HIDDEN")
        #expect(url.ignoredParameters == ["x"])
        #expect(url.description == "sentinel://:**@a:26379/0?master_name=m")
    }

    @Test(arguments: [
        ("redis+cluster://u:SECRET@a,b/1", "a Redis Cluster has only database 0"),
        ("redis+cluster://u:SECRET@a,b:x", "the port must be a number"),
        ("redis+cluster://u:SECRET@a;redis://b", "all servers in one URL must use redis+cluster://"),
        ("sentinel://u:SECRET@a;sentinel://b", "?master_name=mymaster"),
        ("sentinel://u:SECRET@a/x?master_name=m", "the database must be a number"),
    ])
    func refused(text: String, reason: String) {
        let error = #expect(throws: ConnectionURLError.self) { try RedisURL(text) }
        #expect(error?.description.contains(reason) == true)
        #expect(error?.description.contains("SECRET") == false)
    }
}
