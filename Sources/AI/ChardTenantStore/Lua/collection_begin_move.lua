-- Takes or renews the lock for moving a collection, which keeps new writers out.
--
-- Returns the number of writers that are still at work, or -1 if another mover has the lock.

local mover_key = KEYS[1]
local writers_key = KEYS[2]
local token = ARGV[1]
local lease_milliseconds = ARGV[2]

-- include: clock

local owner = redis.call('GET', mover_key)
if owner and owner ~= token then
  return -1
end

redis.call('SET', mover_key, token, 'PX', lease_milliseconds)
redis.call('ZREMRANGEBYSCORE', writers_key, '-inf', string.format('%.0f', now))
return redis.call('ZCARD', writers_key)
