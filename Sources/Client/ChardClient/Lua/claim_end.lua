-- Replaces a claim when its task ends, if it is the expected one. In any case it sets the task's end mark.
--
-- Returns 1 if the task has followers. Otherwise it stops watching the run, and returns 0.

-- `claim_swapping.lua` binds the other keys and arguments.
local watched_key = KEYS[5]
local followers_key = KEYS[6]
-- An empty string if the run is not watched.
local run = ARGV[11]
local end_mark_milliseconds = ARGV[12]

-- include: claim_swapping

swap_claim()
local end_mark = string.format('%d %d', state == 'succeeded' and 1 or 0, now)
redis.call('SET', end_mark_key, end_mark, 'PX', end_mark_milliseconds)

if redis.call('EXISTS', followers_key) == 1 then
  return 1
end
if run ~= '' then
  redis.call('ZREM', watched_key, run)
end
return 0
