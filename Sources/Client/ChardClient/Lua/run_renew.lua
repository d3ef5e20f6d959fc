-- Extends the deadline of a holder's records, or unlists a holder that has none. `RedisRunRecords` describes the keys.
--
-- Returns the names of the records, and the fields and values of the holder's notices.

local holders_key = KEYS[1]
local records_key = KEYS[2]
local notices_key = KEYS[3]
local holder = ARGV[1]
local lease_milliseconds = ARGV[2]

-- include: clock

-- After this first write, a full server accepts the next.
redis.call('ZREM', holders_key, holder)
local names = redis.call('HKEYS', records_key)
if #names > 0 then
  redis.call('ZADD', holders_key, string.format('%d', now + lease_milliseconds), holder)
end
return {names, redis.call('HGETALL', notices_key)}
