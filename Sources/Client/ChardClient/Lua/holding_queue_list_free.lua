-- Returns a queue's free holding queues, or nil if a worker has asked recently. The more there are, the longer that
-- lasts.

local free_key = KEYS[1]
local checked_key = KEYS[2]

-- In milliseconds.
local BASE_INTERVAL = 4500
local INTERVAL_PER_HOLDING_QUEUE = 50

if redis.call('EXISTS', checked_key) == 1 then
  return false
end

local holding_queues = redis.call('LRANGE', free_key, 0, -1)
redis.call('SET', checked_key, 1, 'PX', BASE_INTERVAL + INTERVAL_PER_HOLDING_QUEUE * #holding_queues)
return holding_queues
