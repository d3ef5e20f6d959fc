import ChardRedis

extension RedisResults {
    /// Adds members to a sorted set whose scores are the times at which they expire, in seconds since 1970.
    ///
    /// - Parameter limit: Beyond it, those that expire last are removed.
    package func add(
        _ members: [(end: Double, value: any RedisArgument)],
        toExpiringSet key: String,
        now: Double,
        limit: Int? = nil
    ) async throws {
        guard !members.isEmpty else { return }
        var arguments: [any RedisArgument] = [String(now), limit.map(String.init) ?? ""]
        for (end, value) in members { arguments += [String(end), value] }
        _ = try await client.evaluate(Self.addScript, keys: [key], arguments: arguments)
    }

    /// Arguments: the time, the limit, and pairs of a score and a member. The key expires with its last member.
    private static let addScript = RedisScript(
        """
        for i = 3, #ARGV, 2000 do redis.call('ZADD', KEYS[1], unpack(ARGV, i, math.min(i + 1999, #ARGV))) end
        redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', ARGV[1])
        if ARGV[2] ~= '' then redis.call('ZREMRANGEBYRANK', KEYS[1], ARGV[2], -1) end
        local last = redis.call('ZRANGE', KEYS[1], -1, -1, 'WITHSCORES')[2]
        if last then redis.call('EXPIRE', KEYS[1], string.format('%d', math.ceil(last - ARGV[1]) + 1)) end
        return 1
        """
    )
}
