-- Takes or renews a lock, unless another owner has it. Returns the owner that has it.

local lock_key = KEYS[1]
local owner = ARGV[1]
local lifetime_milliseconds = ARGV[2]

local holder = redis.call('GET', lock_key)
if holder and holder ~= owner then
  return holder
end

redis.call('SET', lock_key, owner, 'PX', lifetime_milliseconds)
return owner
