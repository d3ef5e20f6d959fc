-- Charges a cost to a throttle's budget if all of its rates allow that. It can refund an earlier charge in the same
-- step.
--
-- A budget is a hash that expires when it is idle. Its fields are `paused` and `refused`, each with an end; `room`,
-- with a cost and an end; and one for each period, which lists charges as `TIME COST,`. Times are in milliseconds.
--
-- Returns the time of the charge, or the negated wait.

local budget_key = KEYS[1]
-- -1 only refunds.
local cost = tonumber(ARGV[1])
local refund_cost = tonumber(ARGV[2])
local refund_time = tonumber(ARGV[3])
-- Whether cheaper tasks must leave room for this one while it waits.
local reserves_room = ARGV[4] == '1'
-- The remaining arguments are the count and the period of each rate.
local first_rate = 5

-- include: clock
-- include: expiry

-- The same as `ThrottleRequest.steps`, `longestMargin` and `retryTimeout`.
local STEPS_PER_PERIOD = 50
local MAX_MARGIN = 1000
local RETRY_TIMEOUT = 3000

-- Returns a period's *log*: the times and costs of the charges that still count after the refund, the oldest first.
local function read_log(period)
  local step = math.floor(period / STEPS_PER_PERIOD)
  local lifetime = period + math.min(step, MAX_MARGIN)
  local refund_step = math.floor(refund_time / step)
  local times = {}
  local costs = {}
  local total = 0

  for time_text, cost_text in string.gmatch(redis.call('HGET', budget_key, period) or '', '(%d+) (%d+),') do
    local time = tonumber(time_text)
    local charged = tonumber(cost_text)
    if math.floor(time / step) == refund_step then
      charged = charged - refund_cost
    end
    if charged > 0 and time + lifetime > now then
      times[#times + 1] = time
      costs[#costs + 1] = charged
      total = total + charged
    end
  end
  return {step = step, lifetime = lifetime, times = times, costs = costs, total = total}
end

local paused_until, reservation = unpack(redis.call('HMGET', budget_key, 'paused', 'room'))
local reserved_text, reserved_until = string.match(reservation or '', '^(%d+) (%d+)$')
local reserved = 0
if reserved_text and tonumber(reserved_until) > now then
  reserved = tonumber(reserved_text)
end
local needed = cost < reserved and cost + reserved or cost

local wait = math.max(0, (tonumber(paused_until) or 0) - now)
local longest_lifetime = 0
local logs = {}
for i = first_rate, #ARGV, 2 do
  local count = tonumber(ARGV[i])
  local period = ARGV[i + 1]
  local log = read_log(period)
  logs[period] = log
  longest_lifetime = math.max(longest_lifetime, log.lifetime)

  -- The task waits until enough charges have expired. A cost above the rate's count needs an empty log.
  local used = log.total
  for position, time in ipairs(log.times) do
    if used + math.min(needed, count) <= count then
      break
    end
    used = used - log.costs[position]
    wait = math.max(wait, time + log.lifetime - now)
  end
end

local is_charged = cost > 0 and wait == 0
local has_changed = is_charged or refund_cost > 0
if has_changed then
  for period, log in pairs(logs) do
    -- Charges within one step are recorded as one, at the time of the last.
    local last = #log.times
    if is_charged and last > 0 and math.floor(log.times[last] / log.step) >= math.floor(now / log.step) then
      log.times[last] = math.max(log.times[last], now)
      log.costs[last] = log.costs[last] + cost
    elseif is_charged then
      log.times[last + 1] = now
      log.costs[last + 1] = cost
    end

    local entries = {}
    for i, time in ipairs(log.times) do
      entries[i] = string.format('%d %d,', time, log.costs[i])
    end
    redis.call('HSET', budget_key, period, table.concat(entries))
  end
end

if cost < 0 or wait == 0 then
  if reservation and cost >= reserved then
    redis.call('HDEL', budget_key, 'room')
  end
  if has_changed then
    keep_for(budget_key, longest_lifetime)
  end
  return now
end

local retry_window = wait + RETRY_TIMEOUT
redis.call('HSET', budget_key, 'refused', string.format('%d', now + retry_window))
if reserves_room and cost >= reserved then
  redis.call('HSET', budget_key, 'room', string.format('%d %d', cost, now + retry_window))
end
keep_for(budget_key, retry_window)
return -wait
