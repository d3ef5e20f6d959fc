import ChardRedis

/// The Lua of `WebhookQueue`. The first argument starts the keys of the hashes, which share the slot of the sorted sets.
enum WebhookScripts {
    /// `keep` renews a long expiry, so the keys of a client that was removed from the settings disappear.
    private static func script(_ body: String) -> RedisScript {
        RedisScript(
            """
            local waiting, due, prefix = KEYS[1], KEYS[2], ARGV[1]
            local time = redis.call('TIME')
            local now = time[1] * 1000 + math.floor(time[2] / 1000)
            local function keep(set, member, at)
              redis.call('ZADD', set, string.format('%d', at), member)
              redis.call('EXPIRE', set, 2592000)
              redis.call('EXPIRE', prefix .. member, 2592000)
            end
            \(body)
            """
        )
    }

    static let register = script(
        """
        for i = 2, #ARGV, 2 do
          local key = prefix .. ARGV[i]
          local state = redis.call('HGET', key, 'state')
          if not state or state == 'waiting' then
            redis.call('HSET', key, 'state', 'waiting', 'url', ARGV[i + 1], 'registered', now)
            keep(waiting, ARGV[i], now)
          end
        end
        """
    )

    /// The interval is a tenth of the age, so short tasks are reported promptly and long ones cost little.
    static let check = script(
        """
        local found = {}
        for _, member in ipairs(redis.call('ZRANGEBYSCORE', waiting, '-inf', now, 'LIMIT', 0, ARGV[2])) do
          local registered = redis.call('HGET', prefix .. member, 'registered')
          if registered then
            keep(waiting, member, now + math.max(200, math.min(10000, math.floor((now - registered) / 10))))
            found[#found + 1] = member
          else
            redis.call('ZREM', waiting, member)
          end
        end
        return found
        """
    )

    static let enqueue = script(
        """
        if redis.call('HGET', prefix .. ARGV[2], 'state') ~= 'waiting' then return end
        redis.call('HSET', prefix .. ARGV[2], 'state', 'delivering', 'body', ARGV[3])
        redis.call('ZREM', waiting, ARGV[2])
        keep(due, ARGV[2], now)
        """
    )

    static let drop = script(
        """
        local dropped = {}
        for i = 3, #ARGV do
          local hook = redis.call('HMGET', prefix .. ARGV[i], 'state', 'registered')
          if hook[1] == 'waiting' and now - hook[2] >= tonumber(ARGV[2]) then
            redis.call('DEL', prefix .. ARGV[i])
            redis.call('ZREM', waiting, ARGV[i])
            dropped[#dropped + 1] = ARGV[i]
          end
        end
        return dropped
        """
    )

    static let claim = script(
        """
        local claimed = {}
        for _, member in ipairs(redis.call('ZRANGEBYSCORE', due, '-inf', now, 'LIMIT', 0, ARGV[2])) do
          local hook = redis.call('HMGET', prefix .. member, 'url', 'body')
          if hook[2] then
            keep(due, member, now + ARGV[3])
            claimed[#claimed + 1] = {member, hook[1], hook[2], redis.call('HINCRBY', prefix .. member, 'attempts', 1)}
          else
            redis.call('ZREM', due, member)
          end
        end
        return claimed
        """
    )

    /// The failure of an attempt whose lease has ended must not reschedule its successor. A success always counts.
    static let settle = script(
        """
        local key, state = prefix .. ARGV[2], ARGV[4]
        local hook = redis.call('HMGET', key, 'state', 'attempts')
        if hook[1] ~= 'delivering' or (hook[2] ~= ARGV[3] and state ~= 'delivered') then return end
        redis.call('HSET', key, 'state', state, 'error', ARGV[5])
        if state == 'delivering' then return keep(due, ARGV[2], now + ARGV[6]) end
        redis.call('ZREM', due, ARGV[2])
        redis.call('HDEL', key, 'body')
        redis.call('PEXPIRE', key, ARGV[6])
        """
    )
}
