-- Records for a while that the tasks of queues wait for servers. Returns 1.

-- `SERVER\tQUEUE`, by the time at which each entry expires.
local busy_key = KEYS[1]
local lifetime_milliseconds = tonumber(ARGV[1])
local first_entry = 2

-- include: clock

for index = first_entry, #ARGV do
  local expiry = tonumber(redis.call('ZSCORE', busy_key, ARGV[index])) or 0
  redis.call('ZADD', busy_key, math.max(expiry, now + lifetime_milliseconds), ARGV[index])
end
redis.call('ZREMRANGEBYSCORE', busy_key, '-inf', now)
return redis.call('PEXPIRE', busy_key, math.max(lifetime_milliseconds, redis.call('PTTL', busy_key)))
