-- Records that the broker has a lease's message again. Returns 1, or 0 if the caller has lost its claim.

local lease_key = KEYS[1]
local fence = ARGV[1]
local remembered_seconds = ARGV[2]

local state, stored_fence = unpack(redis.call('HMGET', lease_key, 'state', 'fence'))
if state ~= 'moving' or stored_fence ~= fence then
  return 0
end

redis.call('HSET', lease_key, 'state', 'queued')
redis.call('HDEL', lease_key, 'properties', 'body')
return redis.call('EXPIRE', lease_key, remembered_seconds)
