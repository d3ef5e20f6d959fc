-- Renews the lease on a task. Returns the new expiry, 0 if the caller has lost the lease, or -1 if there is no such
-- lease.

local lease_key = KEYS[1]
local fence = ARGV[1]
local lease_milliseconds = ARGV[2]

-- include: clock

local state, stored_fence = unpack(redis.call('HMGET', lease_key, 'state', 'fence'))
if not state then
  return -1
end
if state ~= 'held' or stored_fence ~= fence then
  return 0
end

local expiry = now + lease_milliseconds
redis.call('HSET', lease_key, 'expiry', expiry)
return expiry
