import ChardRedis

/// The scripts that count a client's usage. They use Redis' clock, so all replicas agree.
///
/// Keys, after the client's prefix:
/// * `limits`, a hash: the token bucket (`tokens`, `at`) and the quota (`day`, `used`).
/// * `flight`, a hash: an ``InFlightTask`` for each task ID.
extension Limits {
    /// Lua functions that `TaskLedger` puts in front of its scripts, so that a request is admitted and recorded atomically.
    ///
    /// `prefix` starts the client's keys, `limits` is `argument(for:)`, and `now` is Redis' time in milliseconds. `tasks`
    /// lists the new tasks, each with `id`, `environment`, `queue` and `due`. An item without an ID only counts
    /// against the rate and the quota. `admit` returns nothing, or a reason and the milliseconds until a retry, and then
    /// it has counted nothing. `refund` is for admitted tasks that the broker did not confirm. Neither is called if
    /// `limits` is empty.
    static let functions = """
        local function admit(prefix, limits, now, tasks)
          local rate, burst, quota, most = string.match(limits, '(%S+) (%S+) (%S+) (%S+)')
          rate, burst, quota, most = tonumber(rate), tonumber(burst), tonumber(quota), tonumber(most)
          local key, flight, count = prefix .. 'limits', prefix .. 'flight', #tasks
          if count == 0 then quota = 0 end
          if count == 0 or not tasks[1].id then most = 0 end
          if rate > 0 and count > burst or quota > 0 and count > quota or most > 0 and count > most then
            return 'batch', 0
          end
          local state = redis.call('HMGET', key, 'tokens', 'at', 'day', 'used')
          local day = math.floor(now / 86400000)
          local used = tonumber(state[3]) == day and tonumber(state[4]) or 0
          if quota > 0 and used + count > quota then return 'quota', (day + 1) * 86400000 - now end
          local tokens
          if rate > 0 then
            local idle = math.max(0, now - (tonumber(state[2]) or now))
            tokens = math.min(burst, (tonumber(state[1]) or burst) + idle * rate / 1000) - math.max(1, count)
            if tokens < 0 then return 'rate', math.ceil(-tokens * 1000 / rate) end
          end
          if most > 0 then
            if redis.call('HLEN', flight) + count > most then return 'flight', 1000 end
            for _, task in ipairs(tasks) do
              local due = math.max(now, tonumber(task.due) or 0)
              redis.call('HSET', flight, task.id, string.format('%.0f %s %s',
                due, task.environment, task.queue))
            end
            redis.call('EXPIRE', flight, 2592000)
          end
          if rate > 0 then redis.call('HSET', key, 'tokens', tokens, 'at', now) end
          if quota > 0 then redis.call('HSET', key, 'day', day, 'used', used + count) end
          if rate > 0 or quota > 0 then redis.call('EXPIRE', key, 2592000) end
        end
        local function refund(prefix, limits, now, tasks)
          local key = prefix .. 'limits'
          local state = redis.call('HMGET', key, 'day', 'used')
          if tonumber(state[1]) == math.floor(now / 86400000) then
            redis.call('HSET', key, 'used', math.max(0, tonumber(state[2]) - #tasks))
          end
          for _, task in ipairs(tasks) do
            if task.id then redis.call('HDEL', prefix .. 'flight', task.id) end
          end
        end
        """

    /// For requests that send no task. Key: the client's prefix. Arguments: the limits, and `request`, `start` or `refund`.
    static let script = RedisScript(
        """
        \(functions)
        local time = redis.call('TIME')
        local now = time[1] * 1000 + math.floor(time[2] / 1000)
        if ARGV[2] == 'refund' then return refund(KEYS[1], ARGV[1], now, {{}}) end
        return {admit(KEYS[1], ARGV[1], now, ARGV[2] == 'start' and {{}} or {})}
        """
    )
}
