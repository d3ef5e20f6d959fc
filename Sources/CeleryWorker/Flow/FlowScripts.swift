import ChardRedis

/// What workers agree upon in Redis; all keys are in one slot of a cluster.
enum FlowScripts {
    static let all = [take, keep, free, room, parked, left, claim, unclaim, burst, answered]

    private static let clock = """
        local t = redis.call('TIME')
        local now = t[1] * 1000 + math.floor(t[2] / 1000)

        """

    /// Takes a slot, or keeps it for longer.
    ///
    /// Keys: the line's slots, by token when they expire; the queue's rooms; how many rooms were made; whether nothing may
    /// be taken now. Arguments: line, token, limit, milliseconds, 1 if the message was given the slot. Answers 1, 0 when it must
    /// wait, -1 when Redis knows nothing of the queue, -2 when it has forgotten all a moment ago.
    static let take = RedisScript(
        clock + """
            if redis.call('EXISTS', KEYS[3]) == 0 then return -1 end
            redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now)
            if not redis.call('ZSCORE', KEYS[1], ARGV[2]) then
              if redis.call('EXISTS', KEYS[4]) == 1 then return -2 end
              if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[3]) then return 0 end
              if ARGV[5] ~= '1' and redis.call('HEXISTS', KEYS[2], ARGV[1]) == 1 then return 0 end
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

    /// Gives a slot back, and takes the next for whoever waits in the line.
    ///
    /// Keys: the line's slots, the queue's rooms. Arguments: line, token, limit, milliseconds, the next token. Answers the room of
    /// the line when its next has a slot now.
    static let free = RedisScript(
        clock + """
            redis.call('ZREM', KEYS[1], ARGV[2])
            local room = redis.call('HGET', KEYS[2], ARGV[1])
            if not room then return false end
            redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now)
            if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[3]) then return false end
            redis.call('ZADD', KEYS[1], now + ARGV[4], ARGV[5])
            redis.call('PEXPIRE', KEYS[1], ARGV[4] + 60000)
            return room
            """
    )

    /// The room in which a line waits; one of its own as long as there are few.
    ///
    /// Keys: rooms by line, free rooms, how many were made, when somebody went there last. Arguments: line, most rooms.
    static let room = RedisScript(
        clock + """
            redis.call('HSET', KEYS[4], ARGV[1], now)
            local room = redis.call('HGET', KEYS[1], ARGV[1])
            if room then return room end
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

    /// Claims to be the one of several equal tasks that counts.
    ///
    /// Keys: the claim, an id. Arguments: the task's id, milliseconds. Answers the id of the one that has it.
    static let claim = RedisScript(
        """
        local id = redis.call('GET', KEYS[1])
        if id and id ~= ARGV[1] then return id end
        redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
        return ARGV[1]
        """
    )

    /// Keys: the claim. Arguments: the task's id.
    static let unclaim = RedisScript(
        """
        if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end
        return 0
        """
    )

    /// A task of a burst has come, or has come back after its wait.
    ///
    /// Keys: the burst, a hash: `id` of the last, `first` when it began, `due`, `over` when it has run, `from` and `place` as below.
    /// Arguments: the task's id, milliseconds of the wait, of the longest one or 0, 1 if it comes back, the channel that brought it,
    /// its place there: a worker looks at several at once, and asks in no order. Answers `run`, `wait` with milliseconds, or
    /// `after` with the id of the one that runs in its place.
    static let burst = RedisScript(
        clock + """
            local last = redis.call('HMGET', KEYS[1], 'id', 'first', 'due', 'over', 'from', 'place')
            local isLast = last[1] == ARGV[1]
            if ARGV[4] == '1' or isLast then
              if last[1] and not isLast then return {'after', last[1]} end
              local rest = last[3] and last[3] - now or 0
              if rest > 5 then return {'wait', tostring(rest)} end
            else
              if not last[4] and last[5] == ARGV[5] and tonumber(last[6]) > tonumber(ARGV[6]) then return {'after', last[1]} end
              local first = last[2] and not last[4] and tonumber(last[2]) or now
              local due = now + ARGV[2]
              if tonumber(ARGV[3]) > 0 then due = math.min(due, first + ARGV[3]) end
              redis.call('DEL', KEYS[1])
              redis.call('HSET', KEYS[1], 'id', ARGV[1], 'first', first, 'due', due, 'from', ARGV[5], 'place', ARGV[6])
              redis.call('PEXPIRE', KEYS[1], 2 * ARGV[2] + 3600000)
              if due - now > 5 then return {'wait', tostring(due - now)} end
            end
            redis.call('HSET', KEYS[1], 'id', ARGV[1], 'over', 1)
            return {'run'}
            """
    )

    /// Those who wait for the result of a task have got it. Several may say so at once, so each is named.
    ///
    /// Keys: the list. Arguments: their ids. Answers how many wait still.
    static let answered = RedisScript(
        """
        for _, id in ipairs(ARGV) do redis.call('LREM', KEYS[1], 1, id) end
        return redis.call('LLEN', KEYS[1])
        """
    )
}
