-- Removes a worker from the table, which frees its partitions. Returns the new version.

-- include: partition_keys
local worker = ARGV[1]

redis.call('ZREM', members_key, worker)
redis.call('HDEL', serving_key, worker)

local owners = redis.call('HGETALL', owners_key)
for i = 1, #owners, 2 do
  local partition = owners[i]
  local owner = owners[i + 1]
  if owner == worker then
    redis.call('HDEL', owners_key, partition)
  end
end
return redis.call('INCR', version_key)
