-- Records that a line has a message in a holding queue, and reopens that if it was closed meanwhile. Returns 1.

-- include: holding_queue_keys
local line = ARGV[1]
local holding_queue = ARGV[2]
-- How long the line stays open, or `0` to leave that as it is.
local open_milliseconds = ARGV[3]

-- include: clock

-- The same as `HoldLimits.holdingQueuesOfLimits`.
local MAX_UNSHARED_LINES = 1000

-- If the line has moved to another holding queue, the message is recorded under a line of its own.
local assigned = redis.call('HGET', holding_queues_key, line)
if assigned and assigned ~= holding_queue then
  line = 'stray\t' .. holding_queue
end

if open_milliseconds ~= '0' then
  redis.call('HSET', arrivals_key, line, string.format('%d', now + open_milliseconds))
end
if assigned == holding_queue or redis.call('HSET', holding_queues_key, line, holding_queue) == 0 then
  return 1
end

local was_free = redis.call('LREM', free_key, 0, holding_queue) > 0
if not was_free and redis.call('HLEN', holding_queues_key) > MAX_UNSHARED_LINES then
  local sharers = tonumber(redis.call('HGET', sharers_key, holding_queue)) or 0
  redis.call('HSET', sharers_key, holding_queue, sharers + 1)
end
return 1
