-- Pauses a throttle, unless it is paused for longer. Returns 1.

local budget_key = KEYS[1]
local pause_milliseconds = ARGV[1]

-- include: clock
-- include: expiry

local paused_until = tonumber(redis.call('HGET', budget_key, 'paused')) or 0
redis.call('HSET', budget_key, 'paused', string.format('%d', math.max(now + pause_milliseconds, paused_until)))
keep_for(budget_key, pause_milliseconds + 1)
return 1
