import ChardRedis

/// What workers agree upon in Redis; all keys are in one slot of a cluster.
enum FlowScripts {
    static let all = [take, keep, free, room, parked, left, lock, unlock] + DuplicateScripts.all

    static let clock = """
        local t = redis.call('TIME')
        local now = t[1] * 1000 + math.floor(t[2] / 1000)

        """

    /// Takes a slot, or keeps it for longer.
    ///
    /// Keys: the line's slots, by token when they expire; the queue's rooms; how many rooms were made; whether nothing may
    /// be taken now. Arguments: line, token, limit, milliseconds, the token of a reserved slot. Answers 1, 0 when it must
    /// wait, -1 when Redis knows nothing of the queue, -2 when it has forgotten all a moment ago.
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

    /// Keeps a slot that is in use, also where Redis has forgotten it.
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
    /// Keys: the line's slots, the queue's rooms, the line's queues by their last turn. Arguments: line, token, limit,
    /// milliseconds, the next token, queue. Returns the room, or a list with the queue whose turn it is.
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

    /// The room in which a line waits; one of its own as long as there are few.
    ///
    /// Keys: rooms by line, free rooms, how many were made, when somebody went there last, all queues with rooms.
    /// Arguments: line, most rooms, queue.
    static let room = RedisScript(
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

    /// A message is in its room: whoever has closed that meanwhile is to look again.
    ///
    /// Keys: rooms by line, free rooms. Arguments: line, room.
    static let parked = RedisScript(
        """
        local room = redis.call('HGET', KEYS[1], ARGV[1])
        if room == ARGV[2] then return 1 end
        redis.call('LREM', KEYS[2], 0, ARGV[2])
        redis.call('HSET', KEYS[1], room and 'stray\\t' .. ARGV[2] or ARGV[1], ARGV[2])
        return 1
        """
    )

    /// Nobody of the line was in its room, which is closed unless somebody may be on the way there: he would find it another's.
    ///
    /// Keys: rooms by line, free rooms, the line's slots, when somebody went there last. Arguments: line, room, the token for the one
    /// who was not there. Answers 1 when it is closed.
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
