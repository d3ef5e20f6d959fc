-- Returns one page of the originals whose check is due, and schedules their next check. Each follows a `1` if it is
-- overdue, or else a `0`.

-- include: original_keys

-- include: clock

-- The same as `FollowedTask.page`, and `FollowedTask.intervals` in milliseconds.
local PAGE_SIZE = 100
local MIN_INTERVAL = 3000
local MAX_INTERVAL = 600000

local timeout = RESULT_TIMEOUT_SECONDS * 1000
local reply = {}
for i, original in ipairs(redis.call('ZRANGEBYSCORE', originals_key, '-inf', now, 'LIMIT', 0, PAGE_SIZE)) do
  local deadline = tonumber(redis.call('HGET', deadlines_key, original)) or now + timeout

  -- The interval is a tenth of the time for which the followers have waited.
  local waited = timeout - (deadline - now)
  local interval = math.min(math.max(math.floor(waited / 10), MIN_INTERVAL), MAX_INTERVAL)
  redis.call('ZADD', originals_key, now + interval, original)
  reply[i] = (deadline <= now and '1' or '0') .. original
end
return reply
