-- Takes or renews the lease of a run that the broker would not deliver again. Returns 1.

-- A sorted set of runs, by the end of their lease.
local watched_key = KEYS[1]
local run = ARGV[1]
local lease_milliseconds = ARGV[2]

-- include: clock

local WEEK_MILLISECONDS = 604800000

redis.call('ZADD', watched_key, now + lease_milliseconds, run)
return redis.call('PEXPIRE', watched_key, WEEK_MILLISECONDS)
