-- Counts a request that sends no task against its client's rate.
-- Returns an empty list, or the reason for a denial and the milliseconds until a retry.

-- include: count_usage

local prefix = KEYS[1]
local limits = ARGV[1]

-- include: clock

return {count_usage(prefix, limits, now, {})}
