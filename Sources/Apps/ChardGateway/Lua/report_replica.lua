-- Stores the health report of one replica, and deletes the entries of replicas that have stopped reporting.
-- Returns nothing.

-- include: recent_report

local replicas_key = KEYS[1]
local replica_id = ARGV[1]
local report = ARGV[2]

local key_lifetime_seconds = 60
local now_seconds = tonumber(redis.call('TIME')[1])
redis.call('HSET', replicas_key, replica_id, now_seconds .. ' ' .. report)
redis.call('EXPIRE', replicas_key, key_lifetime_seconds)

local ids_and_entries = redis.call('HGETALL', replicas_key)
for position = 1, #ids_and_entries, 2 do
  if not recent_report(ids_and_entries[position + 1], now_seconds) then
    redis.call('HDEL', replicas_key, ids_and_entries[position])
  end
end
