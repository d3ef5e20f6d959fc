-- Reads a task's checkpoint. From then on, earlier runs of the task are rejected.
--
-- Returns the fields `data`, `format` and `after`, or -1 if a later run has taken over the task.

local checkpoint_key = KEYS[1]
-- Nil for a task without a lease.
local lease_key = KEYS[2]
local fence = ARGV[1]
local lifetime_seconds = ARGV[2]
-- The value of `after` if the task has no checkpoint yet.
local initial_after = ARGV[3]

-- include: checkpoint_fence

if is_fenced_off(checkpoint_key, lease_key, fence) then
  return -1
end

redis.call('HSET', checkpoint_key, 'fence', fence)
redis.call('HSETNX', checkpoint_key, 'after', initial_after)
redis.call('EXPIRE', checkpoint_key, lifetime_seconds)
return redis.call('HMGET', checkpoint_key, 'data', 'format', 'after')
