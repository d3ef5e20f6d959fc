-- Takes the lease on a task for a message. `LeaseScripts` describes the lease's fields and states.
--
-- Returns `{TAKEN, fence, starts, expiry, reused}`, `{SUCCEEDED}`, `{DUPLICATE}`, `{TOO_MANY_STARTS, starts}` or
-- `{BUSY}`.
-- While the lease is in use, `DUPLICATE` and `BUSY` are followed by its expiry. Returns nil if the task's stored state
-- is compressed.

local result_key = KEYS[1]
local lease_key = KEYS[2]
local token = ARGV[1]
local lease_milliseconds = ARGV[2]
local properties = ARGV[3]
local body = ARGV[4]
local worker = ARGV[5]
-- `new`, `redelivered`, `resent` or `copy`. See `Lease.Origin`.
local origin = ARGV[6]
-- The fence and the starts that a copy carries.
local copy_fence = tonumber(ARGV[7])
local copy_starts = tonumber(ARGV[8])
local max_starts = tonumber(ARGV[9])
local digest = ARGV[10]
-- For this long after a receipt was written, its message's acknowledgement may still be confirmed.
local confirmation_milliseconds = tonumber(ARGV[11])

-- include: clock
-- include: result_states

local TAKEN = 1
local SUCCEEDED = 0
local DUPLICATE = -1
local TOO_MANY_STARTS = -2
local BUSY = -3

-- The same as `Receipt.lifetime`.
local RECEIPT_SECONDS = 3600

local state, stored_fence, stored_starts, stored_expiry, holder, reused, success =
  unpack(redis.call('HMGET', lease_key, 'state', 'fence', 'starts', 'expiry', 'token', 'reused', 'success'))
local fence = tonumber(stored_fence or 0)
local starts = tonumber(stored_starts or 0)

-- The holder repeats its call after a lost reply.
if state == 'held' and holder == token then
  return {TAKEN, fence, starts, tonumber(stored_expiry), tonumber(reused or 0)}
end

local stored = redis.call('GET', result_key)
if is_compressed(stored) then
  return false
end

local has_succeeded = is_success(stored)
local receipt_field = 'receipt:' .. digest
local is_in_use = state == 'held' or state == 'moving'
local expiry = is_in_use and tonumber(stored_expiry) or nil

-- A copy resumes its attempt if it is the one that the lease has published last, or if Redis has lost the lease.
local is_published = state == 'moving' or state == 'queued'
local resumes = origin == 'copy' and (not state or (is_published and copy_fence >= fence))

if resumes then
  -- A lease of format 3 has no field `reused`, so any SUCCESS counts as its own.
  local is_own_success = has_succeeded and (success == '1' or not reused)
  if state and is_own_success then
    return {SUCCEEDED}
  end
  if not state then
    starts = copy_starts
  end
  fence = math.max(fence, copy_fence)
else
  if origin == 'copy' then
    if redis.call('HEXISTS', lease_key, 'queued:' .. copy_fence) == 0 then
      return {DUPLICATE, expiry}
    end
  elseif origin == 'resent' then
    if has_succeeded then
      return {SUCCEEDED}
    end
    if state and state ~= 'ended' then
      return {DUPLICATE, expiry}
    end
  elseif origin == 'redelivered' then
    local receipt_time = redis.call('HGET', lease_key, receipt_field)
    if receipt_time and now - receipt_time < confirmation_milliseconds then
      return {BUSY, expiry}
    end
    if receipt_time and now - receipt_time < RECEIPT_SECONDS * 1000 then
      redis.call('HSET', lease_key, receipt_field, now)
      return {DUPLICATE, expiry}
    end
  end

  if expiry then
    return {BUSY, expiry}
  end
  starts = copy_starts
end

starts = starts + 1
if starts > max_starts then
  return {TOO_MANY_STARTS, starts}
end

if state == 'queued' and not resumes then
  redis.call('HSET', lease_key, 'queued:' .. fence, 1)
end
if origin == 'copy' then
  redis.call('HDEL', lease_key, 'queued:' .. copy_fence)
else
  redis.call('HSET', lease_key, receipt_field, now)
end

local new_fence = fence + 1
local new_expiry = now + lease_milliseconds
local is_id_reused = has_succeeded and 1 or 0
redis.call('HSET', lease_key,
  'state', 'held',
  'fence', new_fence,
  'starts', starts,
  'expiry', new_expiry,
  'token', token,
  'worker', worker,
  'properties', properties,
  'body', body,
  'reused', is_id_reused,
  'success', 0)
redis.call('PERSIST', lease_key)
return {TAKEN, new_fence, starts, new_expiry, is_id_reused}
