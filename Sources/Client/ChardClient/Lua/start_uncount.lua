-- Takes one start out of the count of `start_count.lua`. Returns 1, or 0 if that start was not recorded.

local starts_key = KEYS[1]
-- An empty string for the first delivery.
local start_id = ARGV[1]
local app_mark = ARGV[2]

local DAY_SECONDS = 86400

if start_id ~= '' then
  return redis.call('HDEL', starts_key, start_id)
end

-- The first delivery has no field to delete, so a negative one offsets it.
redis.call('HSET', starts_key, 'first', -1, app_mark, 0)
return redis.call('EXPIRE', starts_key, DAY_SECONDS)
