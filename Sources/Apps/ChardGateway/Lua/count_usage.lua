-- Defines `count_usage`, which checks a request against the limits of its client, and counts it if they allow it.
--
-- `prefix` starts the client's keys, `limits` is `RATE BURST QUOTA MAX_IN_FLIGHT` with 0 for no limit, and `now` is in
-- milliseconds. `tasks` lists the new tasks, each with `id`, `environment`, `queue` and `due`. An item without an ID
-- counts only against the rate and the quota.
--
-- The function returns nothing if it has counted the request. Otherwise it changes nothing, and returns the reason
-- (`batch`, `quota`, `rate` or `flight`) and the milliseconds until a retry.
--
-- It uses two hashes of the client:
-- * `limits` has the token bucket (`tokens`, `at`) and the quota (`day`, `used`).
-- * `flight` has `DUE ENVIRONMENT QUEUE` for the ID of each task in flight.
local function count_usage(prefix, limits, now, tasks)
  local day_milliseconds = 86400000
  local key_lifetime_seconds = 30 * 86400
  local usage_key = prefix .. 'limits'
  local in_flight_key = prefix .. 'flight'
  local count = #tasks

  local fields = {string.match(limits, '(%S+) (%S+) (%S+) (%S+)')}
  local rate = tonumber(fields[1])
  local burst = tonumber(fields[2])
  local quota = tonumber(fields[3])
  local max_in_flight = tonumber(fields[4])
  local checks_rate = rate > 0
  local checks_quota = quota > 0 and count > 0
  local checks_in_flight = max_in_flight > 0 and count > 0 and tasks[1].id

  if (checks_rate and count > burst)
    or (checks_quota and count > quota)
    or (checks_in_flight and count > max_in_flight) then
    return 'batch', 0
  end

  local stored_tokens, refilled_at, stored_day, stored_used =
    unpack(redis.call('HMGET', usage_key, 'tokens', 'at', 'day', 'used'))

  local today = math.floor(now / day_milliseconds)
  local used = tonumber(stored_day) == today and tonumber(stored_used) or 0
  if checks_quota and used + count > quota then
    return 'quota', (today + 1) * day_milliseconds - now
  end

  local tokens
  if checks_rate then
    local idle = math.max(0, now - (tonumber(refilled_at) or now))
    local available = math.min(burst, (tonumber(stored_tokens) or burst) + idle * rate / 1000)
    tokens = available - math.max(1, count)
    if tokens < 0 then
      return 'rate', math.ceil(-tokens * 1000 / rate)
    end
  end

  if checks_in_flight then
    if redis.call('HLEN', in_flight_key) + count > max_in_flight then
      return 'flight', 1000
    end
    for _, task in ipairs(tasks) do
      local due = math.max(now, tonumber(task.due) or 0)
      redis.call('HSET', in_flight_key, task.id, string.format('%.0f %s %s', due, task.environment, task.queue))
    end
    redis.call('EXPIRE', in_flight_key, key_lifetime_seconds)
  end

  if checks_rate then
    redis.call('HSET', usage_key, 'tokens', tokens, 'at', now)
  end
  if checks_quota then
    redis.call('HSET', usage_key, 'day', today, 'used', used + count)
  end
  if checks_rate or checks_quota then
    redis.call('EXPIRE', usage_key, key_lifetime_seconds)
  end
end
