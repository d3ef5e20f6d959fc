-- Records that an entry's pending run has been sent. Returns 1, or 0 if that run is not the pending one.

local pending_key = KEYS[1]
local entry = ARGV[1]
local time = ARGV[2]

if redis.call('HGET', pending_key, entry) ~= time then
  return 0
end
return redis.call('HDEL', pending_key, entry)
