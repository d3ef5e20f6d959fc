-- Counts the start of a durable process against its client's quota.
-- Returns an empty list, or the reason for a denial and the milliseconds until a retry.

-- include: count_usage

local prefix = KEYS[1]
local limits = ARGV[1]

-- include: clock

local process = {}
return {count_usage(prefix, limits, now, {process})}
