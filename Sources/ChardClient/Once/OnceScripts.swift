import ChardRedis

/// A step that is to take effect once, a hash: `token` of the run that does it, `until` when that run counts as dead unless
/// it says otherwise (milliseconds since 1970), and `answer` when it is done.
enum OnceScripts {
    static let all = [begin, renew, finish, leave]

    private static let clock = """
        local t = redis.call('TIME')
        local now = t[1] * 1000 + math.floor(t[2] / 1000)

        """

    /// Keys: the step. Arguments: token, milliseconds that the run counts as alive, milliseconds that all is kept, 1 if it may
    /// take over from a dead one. Answers `done` with the answer, `run`, `wait`, or `doubt`.
    static let begin = RedisScript(
        clock + """
            local step = redis.call('HMGET', KEYS[1], 'answer', 'until')
            if step[1] then return {'done', step[1]} end
            if step[2] and tonumber(step[2]) > now then return {'wait'} end
            if step[2] and ARGV[4] ~= '1' then return {'doubt'} end
            redis.call('HSET', KEYS[1], 'token', ARGV[1], 'until', now + ARGV[2])
            redis.call('PEXPIRE', KEYS[1], ARGV[3])
            return {'run'}
            """
    )

    /// Keys: the step. Arguments: token, milliseconds that the run counts as alive from now on; 0: its end is unknown.
    static let renew = RedisScript(
        clock + """
            local step = redis.call('HMGET', KEYS[1], 'token', 'answer')
            if step[1] == ARGV[1] and not step[2] then redis.call('HSET', KEYS[1], 'until', now + ARGV[2]) end
            return 1
            """
    )

    /// Keys: the step. Arguments: the answer, milliseconds that it is kept. Answers the first one.
    static let finish = RedisScript(
        """
        redis.call('HSETNX', KEYS[1], 'answer', ARGV[1])
        redis.call('PEXPIRE', KEYS[1], ARGV[2])
        return redis.call('HGET', KEYS[1], 'answer')
        """
    )

    /// Keys: the step. Arguments: token. As if it had never begun.
    static let leave = RedisScript(
        """
        local step = redis.call('HMGET', KEYS[1], 'token', 'answer')
        if step[1] == ARGV[1] and not step[2] then redis.call('DEL', KEYS[1]) end
        return 1
        """
    )
}
