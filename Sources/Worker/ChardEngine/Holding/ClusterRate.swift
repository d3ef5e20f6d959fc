import ChardRedis

/// Counts starts for all workers together: the ledger of a task is a key of Redis, `chard-rate-<task>` with the global
/// prefix, and the clock is Redis's. Times are nanoseconds.
struct ClusterRate: Sendable {
    let results: RedisResults

    /// The most by which a waiting task makes up for a late start. All workers may do so at once.
    private static let longestDelay: Int64 = 50_000_000

    /// Takes a token, or returns the time until there is one.
    func take(_ task: String, interval: Int64, waited: Int64) async throws -> Int64? {
        let wait = try await call(task, interval: interval, String(min(max(0, waited), Self.longestDelay) / 1000))
        return wait > 0 ? wait * 1000 : nil
    }

    func refund(_ task: String, interval: Int64) async throws { _ = try await call(task, interval: interval, "refund") }

    private func call(_ task: String, interval: Int64, _ argument: String) async throws -> Int64 {
        let reply = try await results.client.evaluate(
            Self.script,
            keys: [results.commands.globalPrefix + "chard-rate-\(task)"],
            arguments: [String(Double(interval) / 1000), argument],
            timeout: .seconds(2)
        )
        return Int64(reply.integer ?? 0)
    }

    /// In microseconds. The key holds the time of the next token and the interval; a changed interval starts again.
    /// Workers of 0.3.0 and earlier have stored the end of their whole backlog there.
    private static let script = RedisScript(
        """
        local time = redis.call('TIME')
        local now, interval, free = time[1] * 1000000 + time[2], tonumber(ARGV[1]), 0
        local stored, before = string.match(redis.call('GET', KEYS[1]) or '', '^(%S+) (%S+)$')
        if before == ARGV[1] then free = tonumber(stored) end
        local wait = 0
        if ARGV[2] == 'refund' then
          free = free - interval
        elseif free > now + interval + 300 then
          free, wait = now + interval, interval
        elseif free > now + 300 then
          return free - now
        else
          free = math.max(free, now - ARGV[2]) + interval
        end
        local lifetime = string.format('%d', math.max(0, math.ceil((free - now) / 1000)) + 1000)
        redis.call('SET', KEYS[1], string.format('%.2f ', free) .. ARGV[1], 'PX', lifetime)
        return math.ceil(wait)
        """
    )
}
