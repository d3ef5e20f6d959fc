import ChardRedis

/// The Redis scripts of flow control. All keys are in one cluster slot.
enum FlowScripts {
    static let all = [take, keep, free, holdingQueue, parked, left, lock, unlock] + DuplicateScripts.all

    static let clock = """
        local t = redis.call('TIME')
        local now = t[1] * 1000 + math.floor(t[2] / 1000)

        """

    /// Takes or renews a slot.
    ///
    /// Keys: the line's slots, scored by expiry; the queue's holding queues; their number; the mark that blocks new slots.
    /// Arguments: line, token, limit, milliseconds, the token of a reserved slot. Returns 1, 0 if the task must wait, -1 for an
    /// unknown queue, or -2 if Redis has just lost its data.
    static let take = RedisScript(
        clock + """
            if redis.call('EXISTS', KEYS[3]) == 0 then return -1 end
            redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now)
            if redis.call('ZREM', KEYS[1], ARGV[5]) == 0 and not redis.call('ZSCORE', KEYS[1], ARGV[2]) then
              if redis.call('EXISTS', KEYS[4]) == 1 then return -2 end
              if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[3]) then return 0 end
              if ARGV[5] == '' and redis.call('HEXISTS', KEYS[2], ARGV[1]) == 1 then return 0 end
            end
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

    /// Frees a slot, and reserves one for the next message of the line. Queues take turns.
    ///
    /// Keys: the line's slots, the queue's holding queues, the line's queues by their last turn. Arguments: line, token, limit,
    /// milliseconds, the next token, queue. Returns the holding queue, or a list with the queue whose turn it is.
    static let free = RedisScript(
        clock + """
            redis.call('ZREM', KEYS[1], ARGV[2])
            local room = redis.call('HGET', KEYS[2], ARGV[1])
            if room then
              redis.call('ZADD', KEYS[3], 'NX', 0, ARGV[6])
              redis.call('PEXPIRE', KEYS[3], ARGV[4])
            else
              redis.call('ZREM', KEYS[3], ARGV[6])
            end
            local queue = redis.call('ZRANGE', KEYS[3], 0, 0)[1]
            if not queue then return false end
            redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now)
            if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[3]) then return false end
            if queue ~= ARGV[6] then return {queue} end
            redis.call('ZADD', KEYS[3], redis.call('ZRANGE', KEYS[3], -1, -1, 'WITHSCORES')[2] + 1, queue)
            redis.call('ZADD', KEYS[1], now + ARGV[4], ARGV[5])
            redis.call('PEXPIRE', KEYS[1], ARGV[4] + 60000)
            return room
            """
    )

    /// The number of a line's holding queue. Lines share them only above the maximum.
    ///
    /// Keys: holding queues by line, the free ones, their number, each line's last arrival, all queues that have some. Arguments:
    /// line, the maximum, queue.
    static let holdingQueue = RedisScript(
        clock + """
            redis.call('HSET', KEYS[4], ARGV[1], now)
            local room = redis.call('HGET', KEYS[1], ARGV[1])
            if room then return room end
            redis.call('ZADD', KEYS[5], now, ARGV[3])
            room = redis.call('LPOP', KEYS[2])
            if not room then
              local made = tonumber(redis.call('GET', KEYS[3]) or '0')
              if made < tonumber(ARGV[2]) then
                room = made
                redis.call('SET', KEYS[3], made + 1)
              else
                room = redis.call('HLEN', KEYS[1]) % made
              end
            end
            redis.call('HSET', KEYS[1], ARGV[1], room)
            return tostring(room)
            """
    )

    /// Records that a message was parked, and reopens its holding queue if that was closed meanwhile.
    ///
    /// Keys: holding queues by line, the free ones. Arguments: line, holding queue.
    static let parked = RedisScript(
        """
        local room = redis.call('HGET', KEYS[1], ARGV[1])
        if room == ARGV[2] then return 1 end
        redis.call('LREM', KEYS[2], 0, ARGV[2])
        redis.call('HSET', KEYS[1], room and 'stray\\t' .. ARGV[2] or ARGV[1], ARGV[2])
        return 1
        """
    )

    /// Closes a line's empty holding queue, unless a message may be on its way there.
    ///
    /// Keys: holding queues by line, the free ones, the line's slots, each line's last arrival. Arguments: line, holding queue, the
    /// token of the unused slot. Returns 1 if it is closed.
    static let left = RedisScript(
        clock + """
            redis.call('ZREM', KEYS[3], ARGV[3])
            if now - tonumber(redis.call('HGET', KEYS[4], ARGV[1]) or '0') < 1000 then return 0 end
            if redis.call('HGET', KEYS[1], ARGV[1]) ~= ARGV[2] then return 0 end
            redis.call('HDEL', KEYS[4], ARGV[1])
            redis.call('HDEL', KEYS[1], ARGV[1])
            redis.call('LREM', KEYS[2], 0, ARGV[2])
            redis.call('RPUSH', KEYS[2], ARGV[2])
            return 1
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
