-- Releases one property of a lease. `properties.lua` describes those.
--
-- Returns 1 if the lease had the property, and otherwise 0. Returns nil if the lease has been released.

local lease_id = ARGV[1]
local property = ARGV[2]

-- include: broker
-- include: deadlines
-- include: dropping
-- include: full_server

allow_full_server()
if not lease_time_left(lease_id) then
  return false
end

drop_property(lease_id, property)
return call('SREM', own_prefix .. 'owned:' .. lease_id, property)
