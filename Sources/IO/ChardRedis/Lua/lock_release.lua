-- Deletes a lock if it belongs to this owner. Returns 1 if it did, and otherwise 0.

local lock_key = KEYS[1]
local owner = ARGV[1]

if redis.call('GET', lock_key) ~= owner then
  return 0
end
return redis.call('DEL', lock_key)
