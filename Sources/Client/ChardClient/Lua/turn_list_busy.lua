-- Returns the entries of `turn_mark_busy.lua` that have not expired.

local busy_key = KEYS[1]

-- include: clock

return redis.call('ZRANGEBYSCORE', busy_key, now, '+inf')
