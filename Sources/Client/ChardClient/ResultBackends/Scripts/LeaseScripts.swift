import ChardRedis

/// What happens to a lease, each in one atomic step of Redis.
///
/// A lease is a hash: `state`, `fence`, `starts`, `expiry` (milliseconds of Redis' own clock, so that no worker's clock
/// matters), `token`, `worker`, and the message (`properties`, `body`) as long as no broker has it. Its key and the
/// result's are in one slot of a Redis Cluster. The states:
///
/// * `held`: a worker runs the task. When `expiry` has passed, anybody may take the lease away.
/// * `moving`: somebody publishes the message again, until `expiry`; then another may.
/// * `queued`: the broker has the message again, with the fence in its header `x-chard-lease`.
/// * `ended`: the attempt is over, with or without `success`. Kept for a while against late copies.
///
/// These fields tell the messages apart that share a task ID:
///
/// * `receipt:DIGEST`: when the lease took over a message whose acknowledgement is not confirmed yet. See ``Receipt``.
/// * `queued:FENCE`: this copy was still in the broker when another message took the lease.
/// * `reused`: 1 if a SUCCESS was stored before the holder's message began. Format 3 does not have it.
/// * `success`: 1 once the holder has stored its own SUCCESS.
///
/// `TIME` in a script that writes needs Redis 5.
package enum LeaseScripts {
    static let all = [take, confirm, renew, restore, store, claim, queued, end, due]

    private static let now =
        "local t = redis.call('TIME'); local now = t[1] * 1000 + math.floor(t[2] / 1000)\n"

    /// Keys: result, lease. Arguments: token, milliseconds, properties, body, worker, the ``Lease/Origin`` with a copy's fence
    /// and starts, most starts, the message's digest, the milliseconds for which a receipt is recent.
    ///
    /// Returns {1, fence, starts, expiry, reused}: taken; {0}: succeeded; {-1}: a duplicate; {-2, starts}: started too often;
    /// {-3}: busy. While the lease is in use, -1 and -3 are followed by its expiry.
    package static let take = RedisScript(
        now + """
            local l = redis.call('HMGET', KEYS[2], 'state', 'fence', 'starts', 'expiry', 'token', 'reused', 'success')
            local state, fence, starts = l[1], tonumber(l[2] or 0), tonumber(l[3] or 0)
            if state == 'held' and l[5] == ARGV[1] then return {1, fence, starts, tonumber(l[4]), tonumber(l[6] or 0)} end
            local stored = redis.call('GET', KEYS[1])
            \(StoredPayload.scriptGuard)
            local succeeded = stored and string.sub(stored, 1, 20) == '{"status": "SUCCESS"'
            local origin, copy, receipt = ARGV[6], tonumber(ARGV[7]), 'receipt:' .. ARGV[10]
            local expiry = (state == 'held' or state == 'moving') and tonumber(l[4]) or nil
            local resumes = origin == 'copy' and (not state or (state == 'moving' or state == 'queued') and copy >= fence)
            if resumes then
              if state and succeeded and (l[7] == '1' or not l[6]) then return {0} end
              if not state then starts = tonumber(ARGV[8]) end
              fence = math.max(fence, copy)
            else
              if origin == 'copy' then
                if redis.call('HEXISTS', KEYS[2], 'queued:' .. copy) == 0 then return {-1, expiry} end
              elseif origin == 'resent' then
                if succeeded then return {0} end
                if state and state ~= 'ended' then return {-1, expiry} end
              elseif origin == 'redelivered' then
                local time = redis.call('HGET', KEYS[2], receipt)
                if time and now - time < tonumber(ARGV[11]) then return {-3, expiry} end
                if time and now - time < \(Receipt.lifetime * 1000) then
                  redis.call('HSET', KEYS[2], receipt, now)
                  return {-1, expiry}
                end
              end
              if expiry then return {-3, expiry} end
              starts = tonumber(ARGV[8])
            end
            starts = starts + 1
            if starts > tonumber(ARGV[9]) then return {-2, starts} end
            if state == 'queued' and not resumes then redis.call('HSET', KEYS[2], 'queued:' .. fence, 1) end
            if origin == 'copy' then
              redis.call('HDEL', KEYS[2], 'queued:' .. copy)
            else
              redis.call('HSET', KEYS[2], receipt, now)
            end
            fence = fence + 1
            local reused = succeeded and 1 or 0
            redis.call('HSET', KEYS[2], 'state', 'held', 'fence', fence, 'starts', starts, 'expiry', now + ARGV[2],
              'token', ARGV[1], 'worker', ARGV[5], 'properties', ARGV[3], 'body', ARGV[4], 'reused', reused, 'success', 0)
            redis.call('PERSIST', KEYS[2])
            return {1, fence, starts, now + ARGV[2], reused}
            """
    )

    /// Keys: lease. Arguments: the message's digest.
    package static let confirm = RedisScript("return redis.call('HDEL', KEYS[1], 'receipt:' .. ARGV[1])")

    /// Keys: lease. Arguments: fence, milliseconds. The new expiry; 0: another has it, -1: there is no such lease.
    package static let renew = RedisScript(
        now + """
            local l = redis.call('HMGET', KEYS[1], 'state', 'fence')
            if not l[1] then return -1 end
            if l[1] ~= 'held' or l[2] ~= ARGV[1] then return 0 end
            redis.call('HSET', KEYS[1], 'expiry', now + ARGV[2])
            return now + ARGV[2]
            """
    )

    /// Puts a lease back that Redis has forgotten (its data was lost). Keys: result, lease. Arguments: token,
    /// milliseconds, properties, body, worker, fence, starts, reused. Its expiry; 0: it is there, or the task has succeeded.
    package static let restore = RedisScript(
        now + """
            if redis.call('EXISTS', KEYS[2]) == 1 then return 0 end
            local stored = redis.call('GET', KEYS[1])
            \(StoredPayload.scriptGuard)
            if ARGV[8] == '0' and stored and string.sub(stored, 1, 20) == '{"status": "SUCCESS"' then return 0 end
            redis.call('HSET', KEYS[2], 'state', 'held', 'fence', ARGV[6], 'starts', ARGV[7], 'expiry', now + ARGV[2],
              'token', ARGV[1], 'worker', ARGV[5], 'properties', ARGV[3], 'body', ARGV[4], 'reused', ARGV[8])
            return now + ARGV[2]
            """
    )

    /// Stores a state by `RedisResultCommands.storeScript`, if the lease is still the writer's. Keys: result, lease.
    /// Arguments: document, seconds that it is kept (0: for ever), when the run began or nothing, fence, 1 for a SUCCESS.
    /// -1: refused.
    package static let store = RedisScript(
        """
        local l = redis.call('HMGET', KEYS[2], 'state', 'fence')
        if l[1] and (l[1] ~= 'held' or l[2] ~= ARGV[4]) then return -1 end
        if l[1] and ARGV[5] == '1' then redis.call('HSET', KEYS[2], 'success', 1) end

        """ + RedisResultCommands.storeScript.source
    )

    /// Takes a lease away, to publish its message again. Keys: lease. Arguments: milliseconds; its holder's fence, or -1
    /// for a lease that must have lapsed; whether the start counts (1).
    ///
    /// Answers {1, fence, starts, properties, body, worker}: it is ours to publish; {0, expiry}: it has not lapsed;
    /// {-1}: there is nothing to publish.
    package static let claim = RedisScript(
        now + """
            local l = redis.call('HMGET', KEYS[1], 'state', 'fence', 'starts', 'expiry', 'properties', 'body', 'worker')
            if l[1] ~= 'held' and l[1] ~= 'moving' then return {-1} end
            if ARGV[2] == '-1' then
              if tonumber(l[4]) > now then return {0, tonumber(l[4])} end
            elseif l[1] ~= 'held' or l[2] ~= ARGV[2] then
              return {-1}
            end
            local fence, starts = tonumber(l[2]) + 1, tonumber(l[3])
            if ARGV[3] == '0' then starts = starts - 1 end
            redis.call('HSET', KEYS[1], 'state', 'moving', 'fence', fence, 'starts', starts, 'expiry', now + ARGV[1],
              'token', '')
            return {1, fence, starts, l[5], l[6], l[7]}
            """
    )

    /// The broker has the message again. Keys: lease. Arguments: fence, seconds that the lease is kept.
    package static let queued = RedisScript(
        """
        local l = redis.call('HMGET', KEYS[1], 'state', 'fence')
        if l[1] ~= 'moving' or l[2] ~= ARGV[1] then return 0 end
        redis.call('HSET', KEYS[1], 'state', 'queued')
        redis.call('HDEL', KEYS[1], 'properties', 'body')
        return redis.call('EXPIRE', KEYS[1], ARGV[2])
        """
    )

    /// The attempt is over. Keys: lease. Arguments: fence, seconds that the lease is kept, whether it was a success (1).
    package static let end = RedisScript(
        """
        local l = redis.call('HMGET', KEYS[1], 'state', 'fence')
        if l[1] ~= 'held' or l[2] ~= ARGV[1] then return 0 end
        redis.call('HSET', KEYS[1], 'state', 'ended', 'token', '', 'success', ARGV[3])
        redis.call('HDEL', KEYS[1], 'properties', 'body')
        return redis.call('EXPIRE', KEYS[1], ARGV[2])
        """
    )

    /// Those of a queue's leases that may have lapsed. Keys: index. Arguments: how many at most.
    package static let due = RedisScript(
        now + "return redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', now, 'LIMIT', 0, ARGV[1])"
    )
}
