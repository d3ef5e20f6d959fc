-- Gives a lease a property. `properties.lua` describes those.
--
-- Returns 1, or 0 if the property is a name that a connected session has. Returns nil if the lease has been released.

local lease_id = ARGV[1]
local property = ARGV[2]

-- include: broker
-- include: deadlines
-- include: full_server
-- include: properties
-- include: server_time
-- include: waking

allow_full_server()
if not lease_time_left(lease_id) then
  return false
end

local kind, name = parse_property(property)
if kind == 'consumer' then
  call('ZADD', own_prefix .. 'consumers:' .. name, 'NX', integer_text(server_time().milliseconds), lease_id)
elseif kind == 'binding' then
  call('SADD', parse_binding(name))
elseif kind == 'name' then
  local owner = call('HGET', own_prefix .. 'names', name)
  local has_other_owner = owner and owner ~= lease_id and (lease_time_left(owner) or 0) > 0
  if has_other_owner and wake(owner, '') then
    return 0
  end
  call('HSET', own_prefix .. 'names', name, lease_id)
end

call('SADD', own_prefix .. 'owned:' .. lease_id, property)
return 1
