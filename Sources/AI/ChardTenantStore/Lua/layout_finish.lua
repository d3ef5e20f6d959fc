-- Puts the pending layout in force. Returns 1, or 0 if this layout is not pending.

local layout_key = KEYS[1]
local layout = ARGV[1]

if redis.call('HGET', layout_key, 'pending') ~= layout then
  return 0
end

redis.call('HSET', layout_key, 'in_force', layout)
redis.call('HDEL', layout_key, 'pending', 'starts_at')
return 1
