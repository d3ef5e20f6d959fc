-- Replaces an encrypted value with the same under the new key, unless it has changed meanwhile. Returns 1.

local key = KEYS[1]
local old_value = ARGV[1]
local new_value = ARGV[2]
-- The value's field in a hash, or its index in a list. Lists and sorted sets hold the parts of chords.
local position = ARGV[3]

local key_type = redis.call('TYPE', key)['ok']
if key_type == 'string' and redis.call('GET', key) == old_value then
  redis.call('SET', key, new_value, 'KEEPTTL')
elseif key_type == 'hash' and redis.call('HGET', key, position) == old_value then
  redis.call('HSET', key, position, new_value)
elseif key_type == 'list' and redis.call('LINDEX', key, position) == old_value then
  redis.call('LSET', key, position, new_value)
elseif key_type == 'zset' and redis.call('ZSCORE', key, old_value) then
  redis.call('ZADD', key, redis.call('ZSCORE', key, old_value), new_value)
  redis.call('ZREM', key, old_value)
end
return 1
