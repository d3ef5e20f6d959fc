-- Stores a task's checkpoint. Returns 1, or -1 if a later run has taken over the task.

local checkpoint_key = KEYS[1]
-- Nil for a task without a lease.
local lease_key = KEYS[2]
local fence = ARGV[1]
local lifetime_seconds = ARGV[2]
local data = ARGV[3]
local format = ARGV[4]
local size = ARGV[5]
local after = ARGV[6]
local writer = ARGV[7]
local serial = ARGV[8]

-- include: checkpoint_fence

if is_fenced_off(checkpoint_key, lease_key, fence) then
  return -1
end

-- A write that arrives after a later one of the same writer is skipped, so a write can be repeated.
local last_writer, last_serial = unpack(redis.call('HMGET', checkpoint_key, 'writer', 'serial'))
if last_writer == writer and tonumber(last_serial) > tonumber(serial) then
  return 1
end

redis.call('HSET', checkpoint_key,
  'fence', fence,
  'data', data,
  'format', format,
  'size', size,
  'after', after,
  'writer', writer,
  'serial', serial)
redis.call('EXPIRE', checkpoint_key, lifetime_seconds)
return 1
