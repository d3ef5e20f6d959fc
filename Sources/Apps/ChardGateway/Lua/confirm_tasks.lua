-- Records that the broker has confirmed the tasks of an idempotency key.
-- Returns 0 if a later attempt has failed and removed their records, and otherwise 1.
local idempotency_key = KEYS[1]
local created = ARGV[1]

local state, stored_created = unpack(redis.call('HMGET', idempotency_key, 'state', 'created'))

-- The key has expired, and may belong to a new request by now.
if tonumber(stored_created or '') ~= tonumber(created) then
  return 1
end
if state == 'failed' then
  return 0
end

redis.call('HSET', idempotency_key, 'state', 'confirmed')
return 1
