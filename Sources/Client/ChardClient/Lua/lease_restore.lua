-- Stores a lease again after Redis has lost its data.
--
-- Returns the lease's expiry, or 0 if the lease exists or the task has succeeded. Returns nil if the task's stored
-- state is compressed.

local result_key = KEYS[1]
local lease_key = KEYS[2]
local token = ARGV[1]
local lease_milliseconds = ARGV[2]
local properties = ARGV[3]
local body = ARGV[4]
local worker = ARGV[5]
local fence = ARGV[6]
local starts = ARGV[7]
local reused = ARGV[8]

-- include: clock
-- include: result_states

if redis.call('EXISTS', lease_key) == 1 then
  return 0
end

local stored = redis.call('GET', result_key)
if is_compressed(stored) then
  return false
end
if reused == '0' and is_success(stored) then
  return 0
end

local expiry = now + lease_milliseconds
redis.call('HSET', lease_key,
  'state', 'held',
  'fence', fence,
  'starts', starts,
  'expiry', expiry,
  'token', token,
  'worker', worker,
  'properties', properties,
  'body', body,
  'reused', reused)
return expiry
