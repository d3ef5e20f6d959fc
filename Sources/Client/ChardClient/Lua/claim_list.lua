-- Removes the expired entries from the index of claims, and returns one page of the unique keys in it.

local index_key = KEYS[1]
local offset = ARGV[1]
local count = ARGV[2]

-- include: clock

redis.call('ZREMRANGEBYSCORE', index_key, '-inf', now)
return redis.call('ZRANGE', index_key, offset, offset + count - 1)
