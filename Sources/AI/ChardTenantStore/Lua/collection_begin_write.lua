-- Registers a writer of a collection. Returns 1, or 0 if the collection is being moved.

local mover_key = KEYS[1]
-- A sorted set of writers, by the end of their lease.
local writers_key = KEYS[2]
local token = ARGV[1]
local lease_milliseconds = ARGV[2]

-- include: clock

if redis.call('EXISTS', mover_key) == 1 then
  return 0
end

redis.call('ZADD', writers_key, string.format('%.0f', now + lease_milliseconds), token)
redis.call('PEXPIRE', writers_key, lease_milliseconds * 2)
return 1
