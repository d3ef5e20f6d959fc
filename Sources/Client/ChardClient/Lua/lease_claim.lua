-- Takes a lease from its holder, so that the caller can publish its message again.
--
-- Returns `{1, fence, starts, properties, body, worker}` if the caller is to publish it, `{0, expiry}` if the lease has
-- not expired, or `{-1}` if there is nothing to publish.

local lease_key = KEYS[1]
local claim_milliseconds = ARGV[1]
-- The holder passes its own fence. Any other caller passes -1, and needs the lease to have expired.
local holder_fence = ARGV[2]
local counts_start = ARGV[3] ~= '0'

-- include: clock

local state, fence, starts, expiry, properties, body, worker =
  unpack(redis.call('HMGET', lease_key, 'state', 'fence', 'starts', 'expiry', 'properties', 'body', 'worker'))
if state ~= 'held' and state ~= 'moving' then
  return {-1}
end

if holder_fence == '-1' then
  if tonumber(expiry) > now then
    return {0, tonumber(expiry)}
  end
elseif state ~= 'held' or fence ~= holder_fence then
  return {-1}
end

local new_fence = tonumber(fence) + 1
local new_starts = tonumber(starts)
if not counts_start then
  new_starts = new_starts - 1
end
redis.call('HSET', lease_key,
  'state', 'moving',
  'fence', new_fence,
  'starts', new_starts,
  'expiry', now + claim_milliseconds,
  'token', '')
return {1, new_fence, new_starts, properties, body, worker}
