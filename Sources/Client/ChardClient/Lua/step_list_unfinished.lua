-- Returns the time in milliseconds, and the first entries that `step_track.lua` has listed.

local unfinished_key = KEYS[1]
local last_rank = ARGV[1]

-- include: clock

return {now, redis.call('ZRANGE', unfinished_key, 0, last_rank)}
