-- What every script of the broker needs. Each script has one key, by which proxies and clusters choose a node.

-- include: settings

-- The sorted set of leases, by the time in milliseconds at which each ends.
local leases_key = KEYS[1]

-- A script stops reading messages when it has read this many bytes.
local BATCH_BYTES = 4194304

local call = redis.call

-- Numbers go to Redis as strings, because its versions format them differently.
local function integer_text(number)
  return string.format('%d', number)
end
