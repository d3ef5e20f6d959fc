-- Moves a record whose deadline has passed to another holder, and leaves a notice for the worker that started the run.
--
-- Returns the message, or nil if the deadline was renewed or the record is gone.

local holders_key = KEYS[1]
local holder_records_key = KEYS[2]
local adopter_records_key = KEYS[3]
local notices_key = KEYS[4]
local name = ARGV[1]
local holder = ARGV[2]
local adopter = ARGV[3]
local lease_milliseconds = ARGV[4]
local notice_milliseconds = ARGV[5]

-- include: clock

-- The adopter repeats its call after a lost reply.
local message = redis.call('HGET', adopter_records_key, name)
if message then
  return message
end

local deadline = tonumber(redis.call('ZSCORE', holders_key, holder) or 0)
message = deadline <= now and redis.call('HGET', holder_records_key, name)
if not message then
  return false
end

-- After this first write, a full server accepts the others.
redis.call('HDEL', holder_records_key, name)
redis.call('HSET', adopter_records_key, name, message)
redis.call('ZADD', holders_key, string.format('%d', now + lease_milliseconds), adopter)
redis.call('HSET', notices_key, name, 0)
redis.call('PEXPIRE', notices_key, notice_milliseconds)
return message
