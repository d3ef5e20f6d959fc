import ChardRedis

/// `redis_scripts.lua` describes the scripts that Python runs too.
///
/// A step is a hash. `token` identifies the run that does it, `until` is when that run counts as dead (milliseconds since
/// 1970), and `answer` is set when the step is done. The other fields describe it to operators.
///
/// Keys: the step, and for a step with an owner the key that it had in format 3, which knew no owners. If the
/// owner is inherited, a third key is the one that the task had without the inherited headers.
package enum OnceScripts {
    static let all = [begin, renew, doubt, finish, leave, track, tracked, resolve]

    private static let clock = FlowScripts.clock

    private static let place = SharedScripts["step-place"].source

    package static let begin = SharedScripts["step-begin"]

    package static let renew = SharedScripts["step-renew"]

    package static let doubt = SharedScripts["step-doubt"]

    package static let finish = SharedScripts["step-finish"]

    package static let leave = SharedScripts["step-leave"]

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

    package static let track = SharedScripts["step-track"]

    /// Keys: as for `track`. Arguments: the last index. Returns the time and the members.
    package static let tracked = RedisScript(clock + "return {now, redis.call('ZRANGE', KEYS[1], 0, ARGV[1])}")
}
