import ChardRedis

/// The Redis scripts of flow control. All keys are in one cluster slot.
enum FlowScripts {
    static let all =
        [take, keep, holdingQueue, parked, left, closed, lock, unlock] + DuplicateScripts.all
        + FlowStore.throttleScripts

    static let clock = SharedScripts["clock"].source

    /// Takes a slot.
    ///
    /// Keys: the line's slots, scored by expiry; the queue's holding queues; their number; the mark that blocks new slots; the
    /// queue that waits for a slot, as `SINCE QUEUE`. Arguments: line, token, limit, milliseconds, the queue or another
    /// contender, 1 for the first of the line. Returns 1, 0 if no slot is free, -1 for an unknown queue, -2 if Redis has just lost
    /// its data, or a list with the holding queue whose messages go first.
    static let take = RedisScript(
        clock + """
            local made, quiet, waiter = unpack(redis.call('MGET', KEYS[3], KEYS[4], KEYS[5]))
            if not made then return -1 end
            local since, queue = string.match(waiter or '', '^(%d+) (.*)$')
            local function isFull() return redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[3]) end
            local function obstacle()
              if quiet then return -2 end
              local room = ARGV[6] ~= '1' and redis.call('HGET', KEYS[2], ARGV[1])
              if room then return {room} end
              if isFull() and (redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now) == 0 or isFull()) then return 0 end
              if queue and queue ~= ARGV[5] and now - since >= \(HoldLimits.queueTurn.milliseconds) then return 0 end
            end
            local reply = obstacle()
            if reply and not redis.call('ZSCORE', KEYS[1], ARGV[2]) then
              if reply == 0 and ARGV[6] == '1' and (queue or ARGV[5]) == ARGV[5] then
                local mark = waiter or string.format('%d ', now) .. ARGV[5]
                redis.call('SET', KEYS[5], mark, 'PX', \(HoldLimits.queueTurnLifetime.milliseconds))
              end
              return reply
            end
            if queue == ARGV[5] then redis.call('DEL', KEYS[5]) end
            redis.call('ZADD', KEYS[1], now + ARGV[4], ARGV[2])
            redis.call('PEXPIRE', KEYS[1], ARGV[4] + 60000)
            return 1
            """
    )

    /// Renews a slot, even if Redis has lost it.
    ///
    /// Keys: the line's slots. Arguments: token, milliseconds.
    static let keep = RedisScript(
        clock + """
            redis.call('ZADD', KEYS[1], now + ARGV[2], ARGV[1])
            return redis.call('PEXPIRE', KEYS[1], ARGV[2] + 60000)
            """
    )

    // The next scripts have these keys: holding queues by line, the free ones, each line's last arrival, and for each holding
    // queue the number of further lines that share it, or `-` if it must not be shared.

    /// The number of a line's holding queue. Lines share them only above the maximum.
    ///
    /// More keys: the number of holding queues, all queues that have some. Arguments: line, the maximum, queue, 1 if it may share.
    static let holdingQueue = RedisScript(
        clock + """
            redis.call('HSET', KEYS[3], ARGV[1], now)
            local room = redis.call('HGET', KEYS[1], ARGV[1])
            if room then return room end
            redis.call('ZADD', KEYS[6], now, ARGV[3])
            room = redis.call('LPOP', KEYS[2])
            local made = room or tonumber(redis.call('GET', KEYS[5]) or '0')
            if not room and made < tonumber(ARGV[2]) then
              room = made
              redis.call('SET', KEYS[5], made + 1)
            end
            if room then
              if ARGV[4] ~= '1' then redis.call('HSET', KEYS[4], room, '-') end
            else
              local first, sharers = redis.call('HLEN', KEYS[1])
              for offset = 0, made - 1 do
                room = (first + offset) % made
                sharers = redis.call('HGET', KEYS[4], room)
                if sharers ~= '-' then break end
              end
              redis.call('HSET', KEYS[4], room, (tonumber(sharers) or 0) + 1)
            end
            redis.call('HSET', KEYS[1], ARGV[1], room)
            return tostring(room)
            """
    )

    /// Records that a line has a message in a holding queue, and reopens that if it was closed meanwhile.
    ///
    /// Arguments: line, holding queue, for how many milliseconds it stays open.
    static let parked = RedisScript(
        clock + """
            local line, room = ARGV[1], redis.call('HGET', KEYS[1], ARGV[1])
            if room and room ~= ARGV[2] then line = 'stray\\t' .. ARGV[2] end
            if ARGV[3] ~= '0' then redis.call('HSET', KEYS[3], line, string.format('%d', now + ARGV[3])) end
            if room == ARGV[2] or redis.call('HSET', KEYS[1], line, ARGV[2]) == 0 then return 1 end
            if redis.call('LREM', KEYS[2], 0, ARGV[2]) == 0 and redis.call('HLEN', KEYS[1]) > \(HoldLimits.holdingQueuesOfLimits) then
              redis.call('HSET', KEYS[4], ARGV[2], (tonumber(redis.call('HGET', KEYS[4], ARGV[2])) or 0) + 1)
            end
            return 1
            """
    )

    /// Closes an empty line, unless a message may be on its way there.
    ///
    /// Arguments: line, holding queue. Returns 1 if it is closed.
    static let left = RedisScript(
        clock + """
            local came = tonumber(redis.call('HGET', KEYS[3], ARGV[1]) or '0')
            if now - came < \(HoldLimits.openAfterArrival.milliseconds) then return 0 end
            if redis.call('HGET', KEYS[1], ARGV[1]) ~= ARGV[2] then return 0 end
            redis.call('HDEL', KEYS[3], ARGV[1])
            redis.call('HDEL', KEYS[1], ARGV[1])
            local sharers = tonumber(redis.call('HGET', KEYS[4], ARGV[2])) or 0
            if sharers > 0 then
              redis.call('HSET', KEYS[4], ARGV[2], sharers - 1)
            else
              redis.call('HDEL', KEYS[4], ARGV[2])
              redis.call('LREM', KEYS[2], -1, ARGV[2])
              redis.call('RPUSH', KEYS[2], ARGV[2])
            end
            return 1
            """
    )

    /// Keys: the free holding queues, the mark of their last check. The more there are, the less often it returns them.
    static let closed = RedisScript(
        """
        if redis.call('EXISTS', KEYS[2]) == 1 then return false end
        local rooms = redis.call('LRANGE', KEYS[1], 0, -1)
        redis.call('SET', KEYS[2], 1, 'PX', 4500 + 50 * #rooms)
        return rooms
        """
    )

    /// Keys: the lock. Arguments: owner, milliseconds. Returns the owner that has it.
    static let lock = RedisScript(
        """
        local id = redis.call('GET', KEYS[1])
        if id and id ~= ARGV[1] then return id end
        redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
        return ARGV[1]
        """
    )

    /// Keys: the lock. Arguments: owner.
    static let unlock = RedisScript(
        """
        if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end
        return 0
        """
    )
}
