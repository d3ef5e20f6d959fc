-- Records that a task has paused a throttle's scope, and removes the pauses that have ended. Returns 1.

-- A sorted set of scopes, by the ends of their pauses.
local pauses_key = KEYS[1]
local pause_milliseconds = ARGV[1]
local scope = ARGV[2]

-- include: clock
-- include: expiry

redis.call('ZREMRANGEBYSCORE', pauses_key, '-inf', string.format('%d', now))
local paused_until = tonumber(redis.call('ZSCORE', pauses_key, scope)) or 0
redis.call('ZADD', pauses_key, string.format('%d', math.max(now + pause_milliseconds, paused_until)), scope)
keep_for(pauses_key, pause_milliseconds + 1)
return 1
