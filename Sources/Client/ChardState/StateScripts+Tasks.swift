import ChardRedis

/// The scripts by which tasks read and write documents.
///
/// `KEYS`: the document and its write log. The log is a list: first the highest fence that has written, then the newest
/// writes. An entry is a write's ID and a letter: `f` if a message's first delivery made it, `r` if a redelivery did. A
/// creation has a second entry with `c`, and a deletion or expiry that found the document missing has one with `m`.
///
/// `delivery` is `repeat` for a redelivery, `resent` for a first delivery that sends a write again after a lost reply, and
/// otherwise `first`. A first delivery ignores `f` entries, because they are from another message with the same task ID.
///
/// When a message has finished and cannot come again, its entries get the letter `d`. They then count only for a `stale` run,
/// whose message has gone to another worker meanwhile, and not for an identical message that is sent later.
extension StateScripts {
    /// How many entries a write log keeps.
    static let loggedWrites = 1_000

    private static let isApplied = """
        local function applied(id, delivery)
          return redis.call('LPOS', KEYS[2], id .. 'r') or delivery ~= 'first' and redis.call('LPOS', KEYS[2], id .. 'f')
            or delivery == 'stale' and redis.call('LPOS', KEYS[2], id .. 'd')
        end

        """

    /// `ARGV`: a write's ID or an empty string, delivery, its former ID. Returns the value, its time to live, and 1 if the write
    /// is applied.
    static let load = RedisScript(
        isApplied + """
            local done = ARGV[1] ~= '' and applied(ARGV[1], ARGV[2]) or ARGV[3] ~= '' and applied(ARGV[3], ARGV[2])
            return {redis.call('GET', KEYS[1]), redis.call('PTTL', KEYS[1]), done and 1 or 0}
            """
    )

    /// `ARGV`: pairs of a write's ID and delivery. Returns each write's place in the log, or -1 if it is not applied.
    static let ages = RedisScript(
        isApplied + """
            local places = {}
            for i = 1, #ARGV, 2 do places[#places + 1] = applied(ARGV[i], ARGV[i + 1]) or -1 end
            return places
            """
    )

    /// `ARGV`: `write`, `delete` or `expire`; tail; time to live; the expected version, `any` or `none`; the write's ID;
    /// delivery; fence, 0 for none; the write's former ID.
    ///
    /// Returns a ``StateReply``, or `{2, version}` if the write was applied before, or `{3, fence}` if the fence is stale.
    /// The log outlives the document by a day, so that a redelivery cannot restore a deleted document.
    ///
    /// `python/chard_worker/_storage/commit_script.py` has a copy, which a Python client calls without a log.
    static let commit = RedisScript(
        isApplied + """
            local action, ttl, expected, id, delivery, fence = ARGV[1], ARGV[3], ARGV[4], ARGV[5], ARGV[6], ARGV[7]
            local highest = KEYS[2] and redis.call('LINDEX', KEYS[2], 0)
            if fence == '0' then
              fence = highest or '0'
            elseif highest and tonumber(fence) < tonumber(highest) then
              return {3, tonumber(highest)}
            end
            local version = string.match(redis.call('GETRANGE', KEYS[1], 0, 63), '^(%d+) %l+ %x+\\n')
            local exists = version or redis.call('EXISTS', KEYS[1]) == 1
            local number = tonumber(version or '0')
            if highest and (ARGV[8] or '') ~= '' and applied(ARGV[8], delivery) then id = ARGV[8] end
            if highest and applied(id, delivery) then
              if expected == 'none' and not redis.call('LPOS', KEYS[2], id .. 'c') then return {0, number} end
              if action ~= 'write' and redis.call('LPOS', KEYS[2], id .. 'm') then return {-1, 0} end
              return {2, number}
            end
            if exists and not version and not (action == 'delete' and expected == 'any') then return {-2, 0} end
            if expected == 'none' then
              if exists then return {0, number} end
            elseif expected ~= 'any' then
              if not exists and action == 'write' then return {-1, 0} end
              if exists and version ~= expected then return {0, number} end
            end

            local change = action == 'delete' and 'deleted' or 'expiry'
            if action == 'write' then
              local time = redis.call('TIME')
              change, number = version and 'updated' or 'created', version and number + 1 or time[1] * 1000000 + time[2]
            end
            local text = string.format('%.0f', number)
            if exists or action == 'write' then
              redis.call('PUBLISH', KEYS[1], '{"change": "' .. change .. '", "version": ' .. text .. ', ' .. ARGV[#ARGV] .. '}')
            end
            if KEYS[2] then
              if highest then redis.call('LPOP', KEYS[2]) end
              if expected == 'none' then redis.call('LPUSH', KEYS[2], id .. 'c') end
              if action ~= 'write' and not exists then redis.call('LPUSH', KEYS[2], id .. 'm') end
              redis.call('LPUSH', KEYS[2], id .. (delivery == 'repeat' and 'r' or 'f'), fence)
              redis.call('LTRIM', KEYS[2], 0, \(loggedWrites))
              redis.call('PEXPIRE', KEYS[2], string.format('%.0f', (ttl == '0' and 6 * 86400000 or ttl) + 86400000))
            end
            if action == 'write' then
              if ttl == '0' then
                redis.call('SET', KEYS[1], text .. ARGV[2])
              else
                redis.call('SET', KEYS[1], text .. ARGV[2], 'PX', ttl)
              end
              return {1, number}
            end
            if not exists then return {-1, 0} end
            if action == 'delete' then
              redis.call('UNLINK', KEYS[1])
            elseif ttl == '0' then
              redis.call('PERSIST', KEYS[1])
            else
              redis.call('PEXPIRE', KEYS[1], ttl)
            end
            return {1, number}
            """
    )

    /// `ARGV`: the IDs of a finished message's writes.
    static let retire = RedisScript(
        """
        for _, id in ipairs(ARGV) do
          local place = redis.call('LPOS', KEYS[2], id .. 'f') or redis.call('LPOS', KEYS[2], id .. 'r')
          if place then redis.call('LSET', KEYS[2], place, id .. 'd') end
        end
        return 1
        """
    )

    /// For clients; `KEYS` is only the document. `ARGV`: the time to live.
    static let expire = RedisScript(
        """
        local version = string.match(redis.call('GETRANGE', KEYS[1], 0, 63), '^(%d+) %l+ %x+\\n')
        if not version then return {redis.call('EXISTS', KEYS[1]) == 1 and -2 or -1, 0} end
        redis.call('PUBLISH', KEYS[1], '{"change": "expiry", "version": ' .. version .. ', ' .. ARGV[#ARGV] .. '}')
        if ARGV[1] == '0' then redis.call('PERSIST', KEYS[1]) else redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
        return {1, tonumber(version)}
        """
    )
}
