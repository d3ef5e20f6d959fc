-- Whatever a lease owns besides messages is a member of its set `owned`, in the form `KIND:NAME`. So one function
-- releases it however the lease ends. See `RedisLease.Property`.

-- Returns the kind and the name.
local function parse_property(property)
  return string.match(property, '^(%a+):(.*)$')
end

-- The name of a binding is its exchange, a zero byte and the member of that exchange's set. Returns the set and the
-- member.
local function parse_binding(name)
  local exchange_end = string.find(name, '\0', 1, true)
  return key_prefix .. '_kombu.binding.' .. string.sub(name, 1, exchange_end - 1), string.sub(name, exchange_end + 1)
end
