-- Returns the scopes that a task has paused, and removes the pauses that have ended.

local pauses_key = KEYS[1]

-- include: clock

redis.call('ZREMRANGEBYSCORE', pauses_key, '-inf', string.format('%d', now))
return redis.call('ZRANGE', pauses_key, 0, -1)
