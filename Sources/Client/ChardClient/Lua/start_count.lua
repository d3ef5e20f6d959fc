-- Counts a start of a message that was delivered before.
--
-- Returns the number of starts and the task's outcome, or nil if its stored state is compressed. The number begins at
-- 2, because the first delivery is not recorded.

local result_key = KEYS[1]
-- A hash whose values add up to the number of recorded starts.
local starts_key = KEYS[2]
local retried_key = KEYS[3]
-- The count as format 3 stored it.
local former_starts_key = KEYS[4]
local lifetime_seconds = ARGV[1]
local start_id = ARGV[2]
local app_mark = ARGV[3]

-- include: result_states

-- See `StartCount.Outcome`.
local NO_OUTCOME = 0
local SUCCEEDED = 1
local RETRIED = 2

local stored = redis.call('GET', result_key)
if is_compressed(stored) then
  return false
end

local outcome = NO_OUTCOME
if is_success(stored) then
  outcome = SUCCEEDED
elseif redis.call('EXISTS', retried_key) == 1 then
  outcome = RETRIED
end

local former_count = redis.call('GET', former_starts_key)
if former_count then
  redis.call('HSET', starts_key, 'former', former_count)
  redis.call('DEL', former_starts_key)
end
redis.call('HSET', starts_key, start_id, 1, app_mark, 0)

local starts = 1
for _, count in ipairs(redis.call('HVALS', starts_key)) do
  starts = starts + count
end
redis.call('EXPIRE', starts_key, lifetime_seconds)
return {starts, outcome}
