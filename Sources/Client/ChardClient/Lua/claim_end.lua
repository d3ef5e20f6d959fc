-- Replaces a claim when its task ends, if it is the expected one. In any case it sets the task's end mark.
--
-- Returns 1 if the task has followers, and otherwise 0.

-- `claim_swapping.lua` binds the other keys and arguments.
local followers_key = KEYS[5]
local end_mark_milliseconds = ARGV[11]

-- include: claim_swapping

swap_claim()
local end_mark = string.format('%d %d', state == 'succeeded' and 1 or 0, now)
redis.call('SET', end_mark_key, end_mark, 'PX', end_mark_milliseconds)
return redis.call('EXISTS', followers_key)
