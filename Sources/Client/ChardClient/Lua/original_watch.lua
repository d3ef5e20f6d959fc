-- Schedules a check for an original's result. Returns 1, or 0 if the original has no followers.

-- include: original_keys
local followers_key = KEYS[3]
local original = ARGV[1]
local delay_milliseconds = ARGV[2]
local stores_no_result = ARGV[3] == '1'

-- include: clock

local WEEK_MILLISECONDS = 604800000

if redis.call('EXISTS', followers_key) == 0 then
  return 0
end

local scheduled_check = tonumber(redis.call('ZSCORE', originals_key, original)) or 0
redis.call('ZADD', originals_key, math.max(now + delay_milliseconds, scheduled_check), original)

if stores_no_result then
  redis.call('HSET', deadlines_key, original, now)
end
redis.call('HSETNX', deadlines_key, original, now + RESULT_TIMEOUT_SECONDS * 1000)

redis.call('PEXPIRE', originals_key, WEEK_MILLISECONDS)
return redis.call('PEXPIRE', deadlines_key, WEEK_MILLISECONDS)
