-- Binds the idempotency key of a durable process to the fingerprint of a request's body.
-- Returns 1 if the key is new or has the same fingerprint, and otherwise 0.
local idempotency_key = KEYS[1]
local fingerprint = ARGV[1]
local retention_milliseconds = ARGV[2]

local stored_fingerprint = redis.call('GET', idempotency_key)
if not stored_fingerprint then
  redis.call('SET', idempotency_key, fingerprint, 'PX', retention_milliseconds)
  return 1
end

return stored_fingerprint == fingerprint and 1 or 0
