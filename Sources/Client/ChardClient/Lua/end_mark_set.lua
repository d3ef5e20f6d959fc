-- Sets the end mark of a task, so that it gets no more followers. See `follower_add.lua`. Returns OK.

local end_mark_key = KEYS[1]
-- `1` after a success, and otherwise `0`.
local success = ARGV[1]
local lifetime_milliseconds = ARGV[2]

-- include: clock

return redis.call('SET', end_mark_key, string.format('%s %d', success, now), 'PX', lifetime_milliseconds)
