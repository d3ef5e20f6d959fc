-- Returns the entries of a queue's leases that may have expired.

local index_key = KEYS[1]
local limit = ARGV[1]

-- include: clock

return redis.call('ZRANGEBYSCORE', index_key, '-inf', now, 'LIMIT', 0, limit)
