-- Returns the milliseconds that are left of a throttle's pause. Without a pause, it returns 0 if the throttle has
-- rejected a task that may still be waiting, and otherwise nil.

local budget_key = KEYS[1]

-- include: clock

local paused_until, refused_until = unpack(redis.call('HMGET', budget_key, 'paused', 'refused'))
local pause_left = (tonumber(paused_until) or 0) - now
if pause_left > 0 then
  return pause_left
end
if (tonumber(refused_until) or 0) > now then
  return 0
end
return false
