-- Returns the number of a line's holding queue, and assigns one if the line has none. Returns nil instead if the
-- queue has `max_lines` lines. Lines share holding queues only when all are in use.

-- include: holding_queue_keys
local count_key = KEYS[5]
-- A sorted set of all queues that have holding queues.
local parking_queues_key = KEYS[6]
local line = ARGV[1]
local max_count = tonumber(ARGV[2])
local queue = ARGV[3]
local may_share = ARGV[4] == '1'
-- 0 for no limit.
local max_lines = tonumber(ARGV[5])

-- include: clock

-- Adds the line to the next holding queue that may be shared, and returns that.
local function share_one_of(count)
  local start = redis.call('HLEN', holding_queues_key)
  local candidate
  local sharers
  for offset = 0, count - 1 do
    candidate = (start + offset) % count
    sharers = redis.call('HGET', sharers_key, candidate)
    if sharers ~= '-' then
      break
    end
  end

  redis.call('HSET', sharers_key, candidate, (tonumber(sharers) or 0) + 1)
  return candidate
end

local holding_queue = redis.call('HGET', holding_queues_key, line)
if not holding_queue and max_lines > 0 and redis.call('HLEN', holding_queues_key) >= max_lines then
  return false
end

redis.call('HSET', arrivals_key, line, now)
if holding_queue then
  return holding_queue
end

redis.call('ZADD', parking_queues_key, now, queue)
holding_queue = redis.call('LPOP', free_key)

local count
if not holding_queue then
  count = tonumber(redis.call('GET', count_key) or '0')
  if count < max_count then
    holding_queue = count
    redis.call('SET', count_key, count + 1)
  end
end

if not holding_queue then
  holding_queue = share_one_of(count)
elseif not may_share then
  redis.call('HSET', sharers_key, holding_queue, '-')
end

redis.call('HSET', holding_queues_key, line, holding_queue)
return tostring(holding_queue)
