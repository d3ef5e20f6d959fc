-- Records the type of an exchange. Returns 1 if the exchange is new, and otherwise 0.

local exchange = ARGV[1]
local exchange_type = ARGV[2]

-- include: broker
-- include: full_server

allow_full_server()
return call('HSET', own_prefix .. 'exchanges', exchange, exchange_type)
