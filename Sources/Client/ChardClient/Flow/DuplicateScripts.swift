import ChardRedis

/// The Redis scripts of unique tasks and debouncing. Times are milliseconds on Redis's clock.
enum DuplicateScripts {
    static let all = [
        readClaim, swapClaim, startClaim, endClaim, listed, burst, leaveBurst, follow, close, answered, watchOriginal,
        dueOriginals,
        unwatchOriginal, watch, lapsed,
    ]

    /// Reads the hash `unique:KEY`, or the string `claim:KEY` of format 2, into `held`. A reply has ages in place of its times.
    private static let held =
        FlowScripts.clock + """
            local held = redis.call('HMGET', KEYS[1], 'id', 'token', 'state', 'queue', 'delay', 'silent', 'since', 'at')
            local since = held[7]
            if not held[1] then
              local id = redis.call('GET', KEYS[2])
              held = id and {id, id, 'legacy', '', '0', '0', '0', '0'} or {}
            end
            local function reply()
              local exact = t[1] * 1000 + t[2] / 1000
              if since then held[7], held[8] = tostring(exact - held[7]), tostring(exact - held[8]) end
              return held
            end

            """

    static let readClaim = RedisScript(held + "return reply()")

    /// Keys: the claim in both formats, the index of claims, the end mark of the new holder.
    /// Arguments: expected token and state, the six fields of the new claim, its lifetime, how long it is listed, its key.
    static let swapClaim = RedisScript(swap + "return swap()")

    /// As `swapClaim`, with the key and the arguments of `watch` after the others. The run may be empty.
    static let startClaim = RedisScript(
        swap + """
            local result = swap()
            if result ~= 1 or ARGV[11] == '' then return result end
            redis.call('ZADD', KEYS[5], string.format('%d', now + ARGV[12]), ARGV[11])
            redis.call('PEXPIRE', KEYS[5], '604800000')
            return 1
            """
    )

    /// As `swapClaim`, with more keys: the watched runs, the task's followers. More arguments: the run or nothing, the lifetime
    /// of the end mark. Returns 1 if it has followers.
    static let endClaim = RedisScript(
        swap + """
            swap()
            redis.call('SET', KEYS[4], string.format('%d %d', ARGV[4] == 'succeeded' and 1 or 0, now), 'PX', ARGV[12])
            if redis.call('EXISTS', KEYS[6]) == 1 then return 1 end
            if ARGV[11] ~= '' then redis.call('ZREM', KEYS[5], ARGV[11]) end
            return 0
            """
    )

    private static let swap =
        held + """
            local function swap()
              if (held[1] and held[2] .. held[3] or '') ~= ARGV[1] then return reply() end
              local stamp = string.format('%d.%03d', now, t[2] % 1000)
              if held[2] ~= ARGV[3] or not since then since = stamp end
              redis.call('HSET', KEYS[1], 'id', ARGV[2], 'token', ARGV[3], 'state', ARGV[4], 'queue', ARGV[5],
                'delay', ARGV[6], 'silent', ARGV[7], 'since', since, 'at', stamp)
              redis.call('PEXPIRE', KEYS[1], ARGV[8])
              if held[3] == 'legacy' then redis.call('DEL', KEYS[2]) end
              if ARGV[4] == 'running' or ARGV[4] == 'waiting' then redis.call('DEL', KEYS[4]) end
              if ARGV[9] == '0' then
                redis.call('ZREM', KEYS[3], ARGV[10])
              else
                redis.call('ZADD', KEYS[3], string.format('%d', now + ARGV[9]), ARGV[10])
                redis.call('ZREMRANGEBYSCORE', KEYS[3], '-inf', string.format('%d', now))
              end
              return 1
            end

            """

    /// Keys: the index. Arguments: offset, count.
    static let listed = RedisScript(
        FlowScripts.clock + """
            redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now)
            return redis.call('ZRANGE', KEYS[1], ARGV[1], ARGV[1] + ARGV[2] - 1)
            """
    )

    /// A message joins a burst, or comes back from its wait.
    ///
    /// The hash has the last member (`id`), when the burst began (`first`) and is `due`, and whether it is `over`. One earlier
    /// member stays in the broker as a `spare`, and runs if the last one never does. `ran` is the member that ran for the
    /// previous burst, and `skipped` a last member that was overdue. `late` counts the spare's waits since the burst was due.
    ///
    /// A member runs if it comes back to a burst that is unknown, because nothing shows that a later member exists.
    ///
    /// Keys: the burst, the member's end mark. Arguments: member, wait, longest wait or 0, round, channel, place.
    static let burst = RedisScript(
        FlowScripts.clock + """
            local f = redis.call('HMGET', KEYS[1], 'id', 'first', 'due', 'over', 'from', 'place', 'spare', 'ran', 'skipped',
              'spare_place', 'late')
            local id, round = ARGV[1], tonumber(ARGV[4])
            local last, first, due, over, spare = f[1], tonumber(f[2]), tonumber(f[3]) or 0, f[4], f[7]
            local ran, sparePlace = over and last or f[8], tonumber(f[10]) or 0
            local function wait(time) return {'wait', tostring(time), string.format('%d', first or 1)} end
            redis.call('DEL', KEYS[2])
            if round == 0 then
              if last and not over and f[5] == ARGV[5] and tonumber(f[6]) > tonumber(ARGV[6]) then
                if not spare or sparePlace < tonumber(ARGV[6]) then
                  redis.call('HSET', KEYS[1], 'spare', id, 'spare_place', ARGV[6])
                end
                return wait(math.max(due - now, 0) + 250)
              end
              if over or not first then
                first, spare = now, false
              elseif last and last ~= id then
                spare, sparePlace = last, tonumber(f[6])
              end
              if not spare or f[5] ~= ARGV[5] then sparePlace = 0 end
              due = now + ARGV[2]
              if tonumber(ARGV[3]) > 0 then due = math.min(due, first + ARGV[3]) end
              redis.call('DEL', KEYS[1])
              redis.call('HSET', KEYS[1], 'id', id, 'first', first, 'due', due, 'from', ARGV[5], 'place', ARGV[6])
              if spare then redis.call('HSET', KEYS[1], 'spare', spare, 'spare_place', sparePlace or 0) end
              if ran then redis.call('HSET', KEYS[1], 'ran', ran) end
              redis.call('PEXPIRE', KEYS[1], 2 * ARGV[2] + 3600000)
              if due - now > 5 then return wait(due - now) end
            elseif id == ran or id == f[9] or not (last or first) then
              return {'run'}
            elseif over or (ran and round > 1 and round < first) then
              return {'after', ran}
            elseif last and id ~= last then
              if spare and id ~= spare then return {'after', spare} end
              local late = tonumber(f[11]) or 0
              if late < \(BurstMember.lateWaits) then
                redis.call('HSET', KEYS[1], 'spare', id, 'late', now < due and 0 or late + 1)
                return wait(math.max(due - now, 0) + 250 * 2 ^ math.min(late, 4))
              end
              redis.call('HSET', KEYS[1], 'skipped', last)
            elseif due - now > 5 then
              redis.call('HSET', KEYS[1], 'id', id)
              return wait(due - now)
            end
            redis.call('HSET', KEYS[1], 'id', id, 'over', 1)
            redis.call('PEXPIRE', KEYS[1], 2 * ARGV[2] + 3600000)
            return {'run'}
            """
    )

    /// Keys: the burst. Arguments: member.
    static let leaveBurst = RedisScript(
        """
        local f = redis.call('HMGET', KEYS[1], 'id', 'over', 'spare', 'ran')
        local id, last, spare = ARGV[1], f[1], f[3]
        if f[2] then return last ~= id and last end
        if id == f[4] then return false end
        if id ~= last and id ~= spare then return spare or last end
        redis.call('HDEL', KEYS[1], 'spare')
        if id == spare then return last end
        if spare then redis.call('HSET', KEYS[1], 'id', spare) else redis.call('HDEL', KEYS[1], 'id') end
        return spare
        """
    )

    /// An end mark is `1 TIME` after success, `0 TIME` after another end, and `> ID` for a task that follows another.
    ///
    /// Keys: the task's followers, its end mark, the follower's. Arguments: follower, the list's lifetime, task, the mark's.
    static let follow = RedisScript(
        FlowScripts.clock + """
            local mark = redis.call('GET', KEYS[2])
            if mark then
              local kind, rest = string.sub(mark, 1, 1), string.sub(mark, 3)
              return {kind, kind == '>' and rest or tostring(now - rest)}
            end
            redis.call('SET', KEYS[3], '> ' .. ARGV[3], 'PX', ARGV[4])
            redis.call('RPUSH', KEYS[1], ARGV[1])
            redis.call('PEXPIRE', KEYS[1], ARGV[2])
            return {}
            """
    )

    /// Keys: the end mark. Arguments: 1 after success, lifetime.
    static let close = RedisScript(
        FlowScripts.clock + "return redis.call('SET', KEYS[1], string.format('%s %d', ARGV[1], now), 'PX', ARGV[2])"
    )

    /// Several workers may answer at once, so each follower is removed by name.
    ///
    /// Keys: the followers. Arguments: those that have their result. Returns how many are left.
    static let answered = RedisScript(
        """
        for _, id in ipairs(ARGV) do redis.call('LREM', KEYS[1], 1, id) end
        return redis.call('LLEN', KEYS[1])
        """
    )

    /// Keys: followed tasks by their next check, their deadlines, the task's followers.
    /// Arguments: task, delay, 1 if it will store no result.
    static let watchOriginal = RedisScript(
        FlowScripts.clock + """
            if redis.call('EXISTS', KEYS[3]) == 0 then return 0 end
            local due = math.max(now + ARGV[2], tonumber(redis.call('ZSCORE', KEYS[1], ARGV[1])) or 0)
            redis.call('ZADD', KEYS[1], due, ARGV[1])
            if ARGV[3] == '1' then redis.call('HSET', KEYS[2], ARGV[1], now) end
            redis.call('HSETNX', KEYS[2], ARGV[1], now + \(FollowedTask.patience.milliseconds))
            redis.call('PEXPIRE', KEYS[1], 604800000)
            return redis.call('PEXPIRE', KEYS[2], 604800000)
            """
    )

    /// Keys: followed tasks, their deadlines. Returns each task behind a 1 if it is overdue, or else a 0.
    static let dueOriginals = RedisScript(
        FlowScripts.clock + """
            local patience = \(FollowedTask.patience.milliseconds)
            local due = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', now, 'LIMIT', 0, \(FollowedTask.page))
            for index, task in ipairs(due) do
              local left = (tonumber(redis.call('HGET', KEYS[2], task)) or now + patience) - now
              local interval = math.max(math.floor((patience - left) / 10), \(FollowedTask.intervals.lowerBound.milliseconds))
              redis.call('ZADD', KEYS[1], now + math.min(interval, \(FollowedTask.intervals.upperBound.milliseconds)), task)
              due[index] = (left <= 0 and '1' or '0') .. task
            end
            return due
            """
    )

    /// Keys: followed tasks, their deadlines, the task's followers. Arguments: task.
    static let unwatchOriginal = RedisScript(
        """
        if redis.call('EXISTS', KEYS[3]) == 1 then return 0 end
        redis.call('ZREM', KEYS[1], ARGV[1])
        redis.call('HDEL', KEYS[2], ARGV[1])
        return 1
        """
    )

    /// Keys: runs by the end of their lease. Arguments: run, lease.
    static let watch = RedisScript(
        FlowScripts.clock + """
            redis.call('ZADD', KEYS[1], now + ARGV[2], ARGV[1])
            return redis.call('PEXPIRE', KEYS[1], 604800000)
            """
    )

    static let lapsed = RedisScript(
        FlowScripts.clock + "return redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', now, 'LIMIT', 0, 100)"
    )
}
