-- Decides what a debounced message does when it joins a burst, or comes back from its wait.
--
-- The burst is a hash. It has the last member (`id`) with its channel (`from`) and `place`, when the burst began
-- (`first`) and is `due`, and whether it is `over`. One earlier member stays in the broker as a `spare`, and runs if
-- the last one never does. `ran` is the member that ran for the previous burst, and `skipped` is a last member that was
-- overdue.
-- `late` counts the spare's waits since the burst was due.
--
-- Returns `{'run'}`, `{'wait', milliseconds, round}`, or `{'after', member}` if the message gets that member's result.

local burst_key = KEYS[1]
local end_mark_key = KEYS[2]
local member = ARGV[1]
local wait_milliseconds = ARGV[2]
-- The longest that a burst lasts, or 0 for no limit.
local max_wait_milliseconds = tonumber(ARGV[3])
-- The start of the burst that the member has joined: 0 for a new arrival, 1 if that is unknown.
local round = tonumber(ARGV[4])
-- The channel that delivered the member, and its position there.
local channel = ARGV[5]
local position = ARGV[6]

-- include: clock

-- The same as `BurstMember.lateWaits`.
local MAX_LATE_WAITS = 6
-- In milliseconds. A spare comes back this long after the last member, and the last member runs if it is this close to
-- due.
local SPARE_DELAY = 250
local DUE_TOLERANCE = 5
local HOUR = 3600000

local fields = redis.call('HMGET', burst_key,
  'id', 'first', 'due', 'over', 'from', 'place', 'spare', 'ran', 'skipped', 'spare_place', 'late')
local last = fields[1]
local began = tonumber(fields[2])
local due = tonumber(fields[3]) or 0
local is_over = fields[4]
local last_channel = fields[5]
local last_position = tonumber(fields[6])
local spare = fields[7]
local previous_runner = is_over and last or fields[8]
local skipped = fields[9]
local spare_position = tonumber(fields[10]) or 0
local late_waits = tonumber(fields[11]) or 0

local function wait(milliseconds)
  return {'wait', tostring(milliseconds), string.format('%d', began or 1)}
end

local function renew_burst()
  redis.call('PEXPIRE', burst_key, 2 * wait_milliseconds + HOUR)
end

local function end_burst()
  redis.call('HSET', burst_key, 'id', member, 'over', 1)
  renew_burst()
  return {'run'}
end

local function arrive()
  -- A worker asks about several messages at once, so an earlier one may arrive after the last member.
  if last and not is_over and last_channel == channel and last_position > tonumber(position) then
    if not spare or spare_position < tonumber(position) then
      redis.call('HSET', burst_key, 'spare', member, 'spare_place', position)
    end
    return wait(math.max(due - now, 0) + SPARE_DELAY)
  end

  if is_over or not began then
    began = now
    spare = false
  elseif last and last ~= member then
    spare = last
    spare_position = last_position
  end
  if not spare or last_channel ~= channel then
    spare_position = 0
  end

  due = now + wait_milliseconds
  if max_wait_milliseconds > 0 then
    due = math.min(due, began + max_wait_milliseconds)
  end

  redis.call('DEL', burst_key)
  redis.call('HSET', burst_key, 'id', member, 'first', began, 'due', due, 'from', channel, 'place', position)
  if spare then
    redis.call('HSET', burst_key, 'spare', spare, 'spare_place', spare_position or 0)
  end
  if previous_runner then
    redis.call('HSET', burst_key, 'ran', previous_runner)
  end
  renew_burst()

  if due - now > DUE_TOLERANCE then
    return wait(due - now)
  end
  return end_burst()
end

local function come_back()
  -- A member runs if its burst is unknown, because nothing shows that a later member exists.
  local is_unknown = not last and not began
  if member == previous_runner or member == skipped or is_unknown then
    return {'run'}
  end
  if is_over or (previous_runner and round > 1 and round < began) then
    return {'after', previous_runner}
  end

  if last and member ~= last then
    if spare and member ~= spare then
      return {'after', spare}
    end
    if late_waits < MAX_LATE_WAITS then
      redis.call('HSET', burst_key, 'spare', member, 'late', now < due and 0 or late_waits + 1)
      local backoff = SPARE_DELAY * 2 ^ math.min(late_waits, 4)
      return wait(math.max(due - now, 0) + backoff)
    end
    redis.call('HSET', burst_key, 'skipped', last)
  elseif due - now > DUE_TOLERANCE then
    redis.call('HSET', burst_key, 'id', member)
    return wait(due - now)
  end
  return end_burst()
end

redis.call('DEL', end_mark_key)
if round == 0 then
  return arrive()
end
return come_back()
