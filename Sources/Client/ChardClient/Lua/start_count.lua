-- Counts a start of a message that was delivered before.
--
-- Returns the number of starts, which begins at 2 because the first delivery is not recorded. With `unless_finished`,
-- it returns 0 if the task has succeeded, -1 if it has been retried, or nil if its stored state is compressed.

local result_key = KEYS[1]
-- A hash whose values add up to the number of recorded starts.
local starts_key = KEYS[2]
local retried_key = KEYS[3]
-- The count as format 3 stored it.
local former_starts_key = KEYS[4]
local lifetime_seconds = ARGV[1]
local unless_finished = ARGV[2] == '1'
local start_id = ARGV[3]
local app_mark = ARGV[4]

-- include: result_states

if unless_finished then
  local stored = redis.call('GET', result_key)
  if is_compressed(stored) then
    return false
  end
  if is_success(stored) then
    return 0
  end
  if redis.call('EXISTS', retried_key) == 1 then
    return -1
  end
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
return starts
