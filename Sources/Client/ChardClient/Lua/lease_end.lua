-- Records that a lease's attempt is over. Returns 1, or 0 if the caller has lost the lease.

local lease_key = KEYS[1]
local fence = ARGV[1]
local remembered_seconds = ARGV[2]
-- `1` after a success, and otherwise `0`.
local success = ARGV[3]

local state, stored_fence = unpack(redis.call('HMGET', lease_key, 'state', 'fence'))
if state ~= 'held' or stored_fence ~= fence then
  return 0
end

redis.call('HSET', lease_key, 'state', 'ended', 'token', '', 'success', success)
redis.call('HDEL', lease_key, 'properties', 'body')
return redis.call('EXPIRE', lease_key, remembered_seconds)
