-- Replaces the owners of all partitions, and removes the members that have expired.
--
-- Returns 1, or 0 if the owners have changed since the caller read them.

-- include: partition_keys
local expected_version = ARGV[1]
-- The remaining arguments are pairs of a partition and its owner.
local first_partition = 2

-- include: clock

if (redis.call('GET', version_key) or '0') ~= expected_version then
  return 0
end

for _, worker in ipairs(redis.call('ZRANGEBYSCORE', members_key, '-inf', '(' .. now)) do
  redis.call('ZREM', members_key, worker)
  redis.call('HDEL', serving_key, worker)
end

redis.call('DEL', owners_key)
for i = first_partition, #ARGV, 2 do
  local partition = ARGV[i]
  local owner = ARGV[i + 1]
  redis.call('HSET', owners_key, partition, owner)
end
redis.call('INCR', version_key)
return 1
