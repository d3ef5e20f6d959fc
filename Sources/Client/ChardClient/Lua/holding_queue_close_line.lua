-- Closes an empty line, unless a message may be on its way there. Returns 1 if it has closed the line, and otherwise 0.

-- include: holding_queue_keys
local line = ARGV[1]
local holding_queue = ARGV[2]

-- include: clock

-- In milliseconds. The same as `HoldLimits.openAfterArrival`.
local OPEN_AFTER_ARRIVAL = 1000

local last_arrival = tonumber(redis.call('HGET', arrivals_key, line) or '0')
if now - last_arrival < OPEN_AFTER_ARRIVAL then
  return 0
end
if redis.call('HGET', holding_queues_key, line) ~= holding_queue then
  return 0
end

redis.call('HDEL', arrivals_key, line)
redis.call('HDEL', holding_queues_key, line)

local sharers = tonumber(redis.call('HGET', sharers_key, holding_queue)) or 0
if sharers > 0 then
  redis.call('HSET', sharers_key, holding_queue, sharers - 1)
else
  redis.call('HDEL', sharers_key, holding_queue)
  redis.call('LREM', free_key, -1, holding_queue)
  redis.call('RPUSH', free_key, holding_queue)
end
return 1
