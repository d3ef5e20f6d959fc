-- Stores the message of a failed task, and removes those that have expired or no longer fit. Returns 1.

-- `failed_index.lua` binds the keys and the first argument.
local id = ARGV[2]
local message = ARGV[3]
local size = ARGV[4]
local tenant = ARGV[5]
local time = tonumber(ARGV[6])
-- 0 if results never expire.
local lifetime_seconds = tonumber(ARGV[7])
local max_total = tonumber(ARGV[8])

-- include: failed_index

-- A full server rejects this first write, and so the whole script.
redis.call('INCRBY', total_key, size)
remove_message(id)
redis.call('SET', message_prefix .. id, message)
redis.call('HSET', entries_key, id, size .. ' ' .. tenant)
redis.call('ZADD', order_key, ARGV[6], id)
if lifetime_seconds > 0 then
  for _, key in ipairs({message_prefix .. id, order_key, entries_key, total_key}) do
    redis.call('EXPIRE', key, lifetime_seconds)
  end
end

while true do
  local oldest = redis.call('ZRANGE', order_key, 0, 0, 'WITHSCORES')
  if oldest[1] == id then
    break
  end
  local has_expired = lifetime_seconds > 0 and tonumber(oldest[2]) < time - lifetime_seconds
  if not has_expired and tonumber(redis.call('GET', total_key)) <= max_total then
    break
  end
  remove_message(oldest[1])
end
return 1
