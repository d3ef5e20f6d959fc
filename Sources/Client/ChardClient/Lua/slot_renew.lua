-- Renews a slot, even if Redis has lost it. Returns 1.

local slots_key = KEYS[1]
local token = ARGV[1]
local lease_milliseconds = ARGV[2]

-- include: clock

-- The key outlives its last slot by this many milliseconds.
local KEY_MARGIN = 60000

redis.call('ZADD', slots_key, now + lease_milliseconds, token)
return redis.call('PEXPIRE', slots_key, lease_milliseconds + KEY_MARGIN)
