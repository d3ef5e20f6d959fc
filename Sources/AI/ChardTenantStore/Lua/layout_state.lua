-- Reads the layout of the vector stores, and adopts the caller's if there is none.
--
-- Returns the layout in force, the pending layout or an empty string, and the milliseconds until that one starts.

local layout_key = KEYS[1]
local own_layout = ARGV[1]
local app_mark = ARGV[2]

-- include: clock

-- Only a new layout gets the app's mark. Apps that have shared a layout may share the stores too.
if redis.call('HSETNX', layout_key, 'in_force', own_layout) == 1 then
  redis.call('HSET', layout_key, app_mark, 1)
end

local in_force, pending, starts_at = unpack(redis.call('HMGET', layout_key, 'in_force', 'pending', 'starts_at'))
return {in_force, pending or '', math.max(0, tonumber(starts_at or 0) - now)}
