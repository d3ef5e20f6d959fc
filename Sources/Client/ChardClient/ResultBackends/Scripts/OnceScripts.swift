import ChardRedis

/// A step is a hash. `token` identifies the run that does it, `until` is when that run counts as dead (milliseconds since
/// 1970), and `answer` is set when the step is done. The other fields describe it to operators.
///
/// Keys: the step, and for a step with an owner the key that it had in format 3, which knew no owners. If the
/// owner is inherited, a third key is the one that the task had without the inherited headers.
package enum OnceScripts {
    static let all = [begin, renew, doubt, finish, leave, track, tracked, resolve]

    private static let clock = FlowScripts.clock

    /// A step without `format` is from an earlier release. It may belong to any owner, so it counts for all of them.
    ///
    /// A task whose whole owner is inherited used to have none, so it still shares steps with the tasks that have none. It
    /// stores a step under their key, and `heir` then says which owner also uses it. Other owners keep to their own keys.
    private static let place = """
        local key = KEYS[1]
        if KEYS[2] and redis.call('EXISTS', key) == 0 then
          local shared = redis.call('HMGET', KEYS[2], 'format', 'heir')
          if shared[2] == key or not shared[1] and redis.call('EXISTS', KEYS[2]) == 1 then
            key = KEYS[2]
          elseif KEYS[3] == KEYS[2] then
            if not shared[2] then key = KEYS[2] end
          elseif KEYS[3] and redis.call('EXISTS', KEYS[3]) == 1 then
            key = KEYS[3]
          end
        end
        local function create()
          redis.call('HSET', key, 'format', 4)
          if key ~= KEYS[1] then redis.call('HSET', key, 'heir', KEYS[1]) end
        end
        local step = redis.call('HMGET', key, 'token', 'answer', 'until', 'reason', 'lifetime')
        local isOpen = step[1] == ARGV[1] and not step[2]

        """

    /// Arguments: token, milliseconds that the run counts as alive, the lifetime, the token that it may take over from, the
    /// step's name, then more fields and their values. Returns `done` and the answer, `wait`, or `run` or `doubt` with the
    /// key and the token. A run may repeat it.
    package static let begin = RedisScript(
        clock + place + """
            if step[2] then return {'done', step[2]} end
            local isOthers = step[3] and (step[4] or not isOpen)
            if isOthers and tonumber(step[3]) > now then return {'wait'} end
            if isOthers and step[1] ~= ARGV[4] then
              if not step[5] then redis.call('HSET', key, 'name', ARGV[5], 'lifetime', ARGV[3]) end
              return {'doubt', key, step[1]}
            end
            if not step[3] then create() end
            redis.call('HDEL', key, 'reason')
            redis.call('HSET', key, 'token', ARGV[1], 'until', now + ARGV[2], 'since', now, 'lifetime', ARGV[3],
              'name', unpack(ARGV, 5))
            redis.call('PEXPIRE', key, string.format('%.0f', ARGV[2] + ARGV[3]))
            return {'run', key, ARGV[1]}
            """
    )

    /// Arguments: token, milliseconds that the run counts as alive from now, the lifetime.
    package static let renew = RedisScript(
        clock + place + """
            if isOpen and not step[4] then
              redis.call('HSET', key, 'until', now + ARGV[2])
              redis.call('PEXPIRE', key, string.format('%.0f', ARGV[2] + ARGV[3]))
            end
            return 1
            """
    )

    /// Arguments: token, reason.
    package static let doubt = RedisScript(
        place + """
            if isOpen and not step[4] then redis.call('HSET', key, 'until', 0, 'reason', ARGV[2]) end
            return 1
            """
    )

    /// Arguments: token, the answer, the lifetime. Returns the first answer.
    package static let finish = RedisScript(
        place + """
            if step[2] then return step[2] end
            if not step[1] then create() end
            redis.call('HSET', key, 'answer', ARGV[2])
            redis.call('PEXPIRE', key, ARGV[3])
            return ARGV[2]
            """
    )

    /// Arguments: token.
    package static let leave = RedisScript(
        place + """
            if isOpen then redis.call('DEL', key) end
            return 1
            """
    )

    /// Arguments: token, and the answer if the step took effect. Returns 0 unless that run is still in doubt.
    package static let resolve = RedisScript(
        clock + place + """
            if not isOpen or tonumber(step[3]) > now then return 0 end
            if not ARGV[2] then return redis.call('DEL', key) end
            redis.call('HSET', key, 'answer', ARGV[2])
            if step[5] then redis.call('PEXPIRE', key, step[5]) end
            return 1
            """
    )

    /// Keys: the sorted set of unfinished steps, scored by expiry. Arguments: a member, milliseconds that it is kept.
    package static let track = RedisScript(
        clock + """
            redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now)
            redis.call('ZADD', KEYS[1], now + ARGV[2], ARGV[1])
            if redis.call('PTTL', KEYS[1]) < tonumber(ARGV[2]) then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
            return 1
            """
    )

    /// Keys: as for `track`. Arguments: the last index. Returns the time and the members.
    package static let tracked = RedisScript(clock + "return {now, redis.call('ZRANGE', KEYS[1], 0, ARGV[1])}")
}
