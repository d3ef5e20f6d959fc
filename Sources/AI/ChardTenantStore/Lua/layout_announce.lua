-- Announces the next layout. Returns 1 if that is now pending, or 0 if another layout is in force or pending.

local layout_key = KEYS[1]
local expected_layout = ARGV[1]
local next_layout = ARGV[2]
local delay_milliseconds = ARGV[3]

-- include: clock

local in_force, pending = unpack(redis.call('HMGET', layout_key, 'in_force', 'pending'))
if in_force ~= expected_layout then
  return 0
end
if pending then
  return pending == next_layout and 1 or 0
end

redis.call('HSET', layout_key, 'pending', next_layout, 'starts_at', string.format('%.0f', now + delay_milliseconds))
return 1
