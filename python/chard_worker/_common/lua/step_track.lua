-- Lists a step as unfinished, and removes the entries that have expired. Returns 1.

-- A sorted set, by the time at which each entry expires.
local unfinished_key = KEYS[1]
local entry = ARGV[1]
local lifetime_milliseconds = ARGV[2]

-- include: clock

redis.call('ZREMRANGEBYSCORE', unfinished_key, 0, now)
redis.call('ZADD', unfinished_key, now + lifetime_milliseconds, entry)
if redis.call('PTTL', unfinished_key) < tonumber(lifetime_milliseconds) then
  redis.call('PEXPIRE', unfinished_key, lifetime_milliseconds)
end
return 1
