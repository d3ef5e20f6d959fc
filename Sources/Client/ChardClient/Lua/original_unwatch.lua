-- Stops the checks for an original's result. Returns 1, or 0 if the original still has followers.

-- include: original_keys
local followers_key = KEYS[3]
local original = ARGV[1]

if redis.call('EXISTS', followers_key) == 1 then
  return 0
end

redis.call('ZREM', originals_key, original)
redis.call('HDEL', deadlines_key, original)
return 1
