import ChardRedis

/// The scripts of `TaskLedger`. A client's keys share a hash tag, so they are all on the node of the declared key.
///
/// * `task:ID` is `CREATED ENVIRONMENT NAME`, and on a second line the FAILURE or REVOKED that was reported, if any.
/// * `succeeded:ID` exists if SUCCESS was reported. It is not in the record, where earlier releases would read a result.
/// * `void:TOKEN` marks an abandoned request. A request's token is the ID that it made for its first task.
/// * `tasks` is a sorted set of `CREATED ID`, all with score 0, so that a member is an exact position for a cursor.
/// * `key:HASH` is a hash: the body's `fingerprint`, the `tasks` as `ID:ENVIRONMENT`, `created`, the last `attempt`, its
///   `token`, the end of its `lease`, and a `state` of `sending`, `confirmed` or `failed`. A failed attempt may still have
///   reached the broker, so the IDs are kept for the next one.
enum TaskScripts {
    private static let prelude = """
        \(Limits.functions)
        local prefix, limits = ARGV[1], ARGV[2]
        local key = ARGV[3] ~= '' and prefix .. 'key:' .. ARGV[3]
        local time = redis.call('TIME')
        local now = time[1] * 1000 + math.floor(time[2] / 1000)
        local function digits(number) return string.format('%013d', number) end

        """

    /// Arguments: prefix, limits, key, fingerprint, retention, lease, and for each task its ID, environment, name,
    /// lifetime, queue and earliest start.
    static let admit = RedisScript(
        prelude + """
            -- A command that timed out can still arrive, even after the one that undoes it.
            if redis.call('EXISTS', prefix .. 'void:' .. ARGV[7]) == 1 then return {'busy'} end
            local tasks = {}
            for at = 7, #ARGV, 6 do
              tasks[#tasks + 1] = {id = ARGV[at], environment = ARGV[at + 1], name = ARGV[at + 2], lifetime = ARGV[at + 3],
                queue = ARGV[at + 4], due = ARGV[at + 5]}
            end
            local attempt, created, state, earlier = 1, now, nil, nil
            if key then
              local old = redis.call('HMGET', key, 'fingerprint', 'state', 'lease', 'attempt', 'created', 'tasks')
              if old[1] then
                if old[1] ~= ARGV[4] then return {'mismatch'} end
                if old[2] == 'sending' and tonumber(old[3]) > now then return {'busy'} end
                attempt, created, state, earlier = old[4] + 1, tonumber(old[5]), old[2], old[6]
                local index = 0
                for id, environment in string.gmatch(earlier, '([^ :]+):([^ ]*)') do
                  index = index + 1
                  tasks[index].id, tasks[index].environment = id, environment
                end
              end
            end
            local isCounted = state == 'confirmed' or state == 'sending'
            if limits ~= '' then
              local reason, wait = admit(prefix, limits, now, isCounted and {} or tasks)
              if reason then return {'limited', reason, math.ceil(wait or 1000)} end
            end
            if state == 'confirmed' then return {'admitted', 0, created, earlier} end
            local stamp, names = digits(created), {}
            for index, task in ipairs(tasks) do
              local record = stamp .. ' ' .. task.environment .. ' ' .. task.name
              redis.call('SET', prefix .. 'task:' .. task.id, record, 'NX', 'PX', task.lifetime)
              redis.call('ZADD', KEYS[1], 0, stamp .. ' ' .. task.id)
              if key then names[index] = task.id .. ':' .. task.environment end
            end
            -- Trimming at most once a second keeps it off the path of most requests.
            if redis.call('PTTL', KEYS[1]) < tonumber(ARGV[5]) then
              redis.call('PEXPIRE', KEYS[1], string.format('%d', ARGV[5] + 1000))
              local expired = redis.call('ZLEXCOUNT', KEYS[1], '-', '(' .. digits(now - ARGV[5]))
              if expired > 0 then redis.call('ZREMRANGEBYRANK', KEYS[1], 0, math.min(expired, 50000) - 1) end
            end
            if key then
              redis.call('HSET', key, 'fingerprint', ARGV[4], 'state', 'sending', 'lease', digits(now + ARGV[6]),
                'attempt', attempt, 'token', ARGV[7], 'created', stamp, 'tasks', table.concat(names, ' '))
              if attempt == 1 then redis.call('PEXPIRE', key, ARGV[5]) end
            end
            return {'admitted', attempt, created, earlier}
            """
    )

    /// Key: the idempotency key. Argument: its `created`.
    static let confirm = RedisScript(
        """
        local old = redis.call('HMGET', KEYS[1], 'state', 'created')
        if tonumber(old[2] or '') ~= tonumber(ARGV[1]) then return 1 end
        if old[1] == 'failed' then return 0 end
        redis.call('HSET', KEYS[1], 'state', 'confirmed')
        return 1
        """
    )

    /// Undoes `admit`, whether or not it has run. Arguments: prefix, limits, key, whether nothing was published, and
    /// the IDs that the request made.
    static let abandon = RedisScript(
        prelude + """
            redis.call('SET', prefix .. 'void:' .. ARGV[5], 1, 'EX', 900)
            local ids = {}
            if key then
              local old = redis.call('HMGET', key, 'state', 'token', 'tasks', 'attempt')
              if old[1] ~= 'sending' or old[2] ~= ARGV[5] then return 0 end
              if ARGV[4] == '1' and old[4] == '1' then redis.call('DEL', key) else redis.call('HSET', key, 'state', 'failed') end
              for id in string.gmatch(old[3], '([^ :]+):[^ ]*') do ids[#ids + 1] = id end
            else
              for at = 5, #ARGV do ids[#ids + 1] = ARGV[at] end
            end
            local tasks = {}
            for _, id in ipairs(ids) do
              local record = redis.call('GET', prefix .. 'task:' .. id)
              if record then
                tasks[#tasks + 1] = {id = id}
                redis.call('DEL', prefix .. 'task:' .. id)
                redis.call('ZREM', KEYS[1], string.sub(record, 1, 14) .. id)
              end
            end
            if limits ~= '' then refund(prefix, limits, now, tasks) end
            return 1
            """
    )

    /// Changes the environment of unconfirmed tasks. Returns 0 if a later request has taken the key over.
    ///
    /// Arguments: prefix, limits, key, token, lease, and for each task its ID, environment and queue.
    static let move = RedisScript(
        prelude + """
            local moved = {}
            local old = key and redis.call('HMGET', key, 'state', 'token', 'tasks')
            if key and (old[1] ~= 'sending' or old[2] ~= ARGV[4]) then return 0 end
            for at = 6, #ARGV, 3 do
              local id, environment = ARGV[at], ARGV[at + 1]
              local name, flight = prefix .. 'task:' .. id, prefix .. 'flight'
              local stamp, rest = string.match(redis.call('GET', name) or '', '^(%d+) [^ ]* (.*)$')
              if not stamp then return 0 end
              redis.call('SET', name, stamp .. ' ' .. environment .. ' ' .. rest, 'PX', redis.call('PTTL', name) + 1)
              local due = string.match(redis.call('HGET', flight, id) or '', '^%d+')
              if due then redis.call('HSET', flight, id, due .. ' ' .. environment .. ' ' .. ARGV[at + 2]) end
              moved[id] = id .. ':' .. environment
            end
            if key then
              local tasks = string.gsub(old[3], '([^ :]+):[^ ]*', moved)
              redis.call('HSET', key, 'tasks', tasks, 'lease', digits(now + ARGV[5]))
            end
            return 1
            """
    )

    /// Keeps the first end of each task, and returns it. Arguments: prefix, and for each task its ID and end.
    /// An empty end stands for SUCCESS.
    static let settle = RedisScript(
        """
        local ends = {}
        for at = 2, #ARGV, 2 do
          local name, success = ARGV[1] .. 'task:' .. ARGV[at], ARGV[1] .. 'succeeded:' .. ARGV[at]
          local record = redis.call('GET', name)
          local first = record and string.match(record, '\\n(.*)') or redis.call('GET', success)
          if record and not first then
            if ARGV[at + 1] == '' then
              redis.call('SET', success, '', 'PX', math.max(redis.call('PTTL', name), 0) + 1)
            else
              redis.call('APPEND', name, '\\n' .. ARGV[at + 1])
            end
          end
          redis.call('HDEL', ARGV[1] .. 'flight', ARGV[at])
          ends[#ends + 1] = first or ARGV[at + 1]
        end
        return ends
        """
    )
}
