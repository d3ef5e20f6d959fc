-- Records how many turns of a server a worker has, and returns how many more it gets. See `TurnRequest`.

-- For each worker, `TIME HELD`, followed by ` PRIORITY SINCE TENANT` while it waits.
local workers_key = KEYS[1]
-- Tenants, by the time of their last turn.
local served_key = KEYS[2]
local worker = ARGV[1]
local max_calls = tonumber(ARGV[2])
local held = tonumber(ARGV[3])
local wanted = tonumber(ARGV[4])
local priority = tonumber(ARGV[5])
local tenant = ARGV[6]
local waited_milliseconds = tonumber(ARGV[7])
local lease_milliseconds = tonumber(ARGV[8])
local claim_milliseconds = tonumber(ARGV[9])
local max_passes = tonumber(ARGV[10])

-- include: clock

local SERVED_LIFETIME = 600000
-- The field that counts the turns in a row that have passed an earlier claim.
local PASSES = 'passes'

local function claim_of(its_priority, since, its_tenant)
  local served = redis.call('ZSCORE', served_key, its_tenant)
  return {priority = tonumber(its_priority), since = tonumber(since), served = tonumber(served) or 0}
end

local function goes_before(a, b, passes)
  if passes < max_passes and a.priority ~= b.priority then
    return a.priority > b.priority
  end
  if passes < max_passes and a.served ~= b.served then
    return a.served < b.served
  end
  return a.since < b.since
end

-- Returns the turns and the claims of the other workers, and the count of passes.
local function read_others()
  local used, rivals, passes = 0, {}, 0
  local fields = redis.call('HGETALL', workers_key)
  for index = 1, #fields, 2 do
    local name, entry = fields[index], fields[index + 1]
    if name == PASSES then
      passes = tonumber(entry)
    elseif name ~= worker then
      local time, count, claim = string.match(entry, '^(%d+) (%d+) ?(.*)$')
      if now - time >= lease_milliseconds then
        redis.call('HDEL', workers_key, name)
      else
        used = used + count
        if claim ~= '' and now - time < claim_milliseconds then
          rivals[#rivals + 1] = claim_of(string.match(claim, '^(%S+) (%d+) (.*)$'))
        end
      end
    end
  end
  return used, rivals, passes
end

local function take()
  local used, rivals, passes = read_others()
  local own = claim_of(priority, now - waited_milliseconds, tenant)
  local free = max_calls - held - used
  local ahead, is_passing = 0, false
  for _, rival in ipairs(rivals) do
    if goes_before(rival, own, passes) then
      ahead = ahead + 1
    elseif rival.since < own.since then
      is_passing = true
    end
  end
  if free <= ahead then
    return 0
  end

  redis.call('HSET', workers_key, PASSES, is_passing and passes + 1 or 0)
  redis.call('ZADD', served_key, now, tenant)
  redis.call('ZREMRANGEBYSCORE', served_key, '-inf', now - SERVED_LIFETIME)
  redis.call('PEXPIRE', served_key, SERVED_LIFETIME)
  -- The claim is only that of the first call. The others get the turns that no other worker waits for.
  return math.min(wanted, math.max(1, free - #rivals))
end

local granted = wanted > 0 and take() or 0
if held + wanted == 0 then
  redis.call('HDEL', workers_key, worker)
  return 0
end

local entry = string.format('%d %d', now, held + granted)
if wanted > 0 and granted == 0 then
  entry = entry .. string.format(' %d %d ', priority, now - waited_milliseconds) .. tenant
end
redis.call('HSET', workers_key, worker, entry)
redis.call('PEXPIRE', workers_key, lease_milliseconds)
return granted
