-- Stores a node's totals in a metric, and notifies its watchers of a change. A total only ever replaces a smaller one,
-- so an attempt that arrives twice or late changes nothing.
--
-- Returns 1, or -2 if a field does not hold a number.

local metric_key = KEYS[1]
-- The arguments before this one are pairs of a field and its total.
local announcement = ARGV[#ARGV]

local has_changed = false
for i = 1, #ARGV - 1, 2 do
  local field = ARGV[i]
  local total = ARGV[i + 1]
  local stored = redis.call('HGET', metric_key, field) or '0'
  if not string.match(stored, '^%d+$') then
    return -2
  end

  -- The numbers are compared as strings, because Lua's numbers lose digits.
  if #total > #stored or (#total == #stored and total > stored) then
    redis.call('HSET', metric_key, field, total)
    has_changed = true
  end
end

if has_changed then
  redis.call('PUBLISH', metric_key, announcement)
end
return 1
