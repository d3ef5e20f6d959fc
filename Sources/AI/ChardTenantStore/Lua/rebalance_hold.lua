-- Takes or renews the lock for rebalancing. Returns 1, or 0 if another owner has it.

local lock_key = KEYS[1]
local token = ARGV[1]
local lease_milliseconds = ARGV[2]

local owner = redis.call('GET', lock_key)
if owner and owner ~= token then
  return 0
end

redis.call('SET', lock_key, token, 'PX', lease_milliseconds)
return 1
