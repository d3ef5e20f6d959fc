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
    /// How many entries `commit` keeps in a write log.
    static let loggedWrites = 1_000

    private static let isApplied = SharedScripts["state-applied"].source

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

    static let commit = SharedScripts["state-commit"]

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
