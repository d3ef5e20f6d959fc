-- Takes one of a line's slots, or renews it if the token has one.
--
-- Returns `TAKEN`, `FULL`, `UNKNOWN_QUEUE`, `DATA_LOST`, or a list with the holding queue whose messages go first.

-- The line's slots, by the time at which each expires.
local slots_key = KEYS[1]
local holding_queues_key = KEYS[2]
local holding_queue_count_key = KEYS[3]
-- Exists for a short time after Redis has lost its data, while running tasks register their slots again.
local quiet_key = KEYS[4]
-- The contender that is waiting for a slot, as `SINCE CONTENDER`.
local waiter_key = KEYS[5]
local line = ARGV[1]
local token = ARGV[2]
local limit = tonumber(ARGV[3])
local lease_milliseconds = ARGV[4]
-- Usually the name of the queue.
local contender = ARGV[5]
local is_first_of_line = ARGV[6] == '1'

-- include: clock

local TAKEN = 1
local FULL = 0
local UNKNOWN_QUEUE = -1
local DATA_LOST = -2

-- In milliseconds. The first two are the same as `HoldLimits.queueTurn` and `queueTurnLifetime`.
local QUEUE_TURN = 1000
local QUEUE_TURN_LIFETIME = 2500
local KEY_MARGIN = 60000

local is_known, is_quiet, waiter_entry = unpack(redis.call('MGET', holding_queue_count_key, quiet_key, waiter_key))
if not is_known then
  return UNKNOWN_QUEUE
end
local waiting_since, waiter = string.match(waiter_entry or '', '^(%d+) (.*)$')

-- The reply that denies a new slot, if there is one.
local denial
if is_quiet then
  denial = DATA_LOST
elseif not is_first_of_line then
  local holding_queue = redis.call('HGET', holding_queues_key, line)
  denial = holding_queue and {holding_queue}
end

-- Expired slots are removed only when they are in the way.
if not denial and redis.call('ZCARD', slots_key) >= limit then
  local expired_count = redis.call('ZREMRANGEBYSCORE', slots_key, '-inf', now)
  if expired_count == 0 or redis.call('ZCARD', slots_key) >= limit then
    denial = FULL
  end
end

-- A contender that has waited for long enough gets the next slot.
if not denial and waiter and waiter ~= contender and now - waiting_since >= QUEUE_TURN then
  denial = FULL
end

if denial and not redis.call('ZSCORE', slots_key, token) then
  if denial == FULL and is_first_of_line and (not waiter or waiter == contender) then
    local entry = waiter_entry or string.format('%d ', now) .. contender
    redis.call('SET', waiter_key, entry, 'PX', QUEUE_TURN_LIFETIME)
  end
  return denial
end

if waiter == contender then
  redis.call('DEL', waiter_key)
end
redis.call('ZADD', slots_key, now + lease_milliseconds, token)
redis.call('PEXPIRE', slots_key, lease_milliseconds + KEY_MARGIN)
return TAKEN
