import ChardRedis

/// A task's last checkpoint, a hash: `fence`, `data`, `format` (of the compression, or empty), `size` (bytes without it)
/// and `after` (see ``CheckpointWriter/after``).
///
/// Whoever was started before the last one that has read or written it is refused. A run with a lease is refused when the
/// lease is not its own any more.
package enum CheckpointScripts {
    static let all = [write, read]

    /// -1 for a run that is fenced off.
    private static let check = """
        if KEYS[2] then
          local l = redis.call('HMGET', KEYS[2], 'state', 'fence')
          if l[1] and (l[1] ~= 'held' or l[2] ~= ARGV[1]) then return -1 end
        elseif tonumber(redis.call('HGET', KEYS[1], 'fence') or 0) > tonumber(ARGV[1]) then
          return -1
        end

        """

    /// Keys: checkpoint, lease if there is one. Arguments: fence, seconds that it is kept, data, format, size, after,
    /// writer, serial. A write that arrives after a later one of the same writer is skipped, so a write can be repeated.
    package static let write = RedisScript(
        check + """
            local last = redis.call('HMGET', KEYS[1], 'writer', 'serial')
            if last[1] == ARGV[7] and tonumber(last[2]) > tonumber(ARGV[8]) then return 1 end
            redis.call('HSET', KEYS[1], 'fence', ARGV[1], 'data', ARGV[3], 'format', ARGV[4], 'size', ARGV[5], 'after', ARGV[6],
              'writer', ARGV[7], 'serial', ARGV[8])
            redis.call('EXPIRE', KEYS[1], ARGV[2])
            return 1
            """
    )

    /// Keys: as above. Arguments: fence, seconds that it is kept, after. Answers the fields data, format, after; from here on
    /// earlier runs are refused.
    package static let read = RedisScript(
        check + """
            redis.call('HSET', KEYS[1], 'fence', ARGV[1])
            redis.call('HSETNX', KEYS[1], 'after', ARGV[3])
            redis.call('EXPIRE', KEYS[1], ARGV[2])
            return redis.call('HMGET', KEYS[1], 'data', 'format', 'after')
            """
    )
}
