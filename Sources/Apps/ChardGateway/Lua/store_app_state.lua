-- Stores and publishes a task's state that an app with `rpc://` has received. Returns the number of subscribers.
--
-- Two replicas may store the states of one task in either order. So if the stored state is final and the new one is
-- not, the script changes nothing and returns 0.
local result_key = KEYS[1]
local state = ARGV[1]
-- 0 if the result does not expire.
local lifetime_seconds = ARGV[2]

local function is_final(json)
  local status = string.match(json, '^{"status": "(%u+)"')
  return status == 'SUCCESS' or status == 'FAILURE' or status == 'REVOKED'
end

-- A result can be large, and its first 32 bytes contain the status.
if not is_final(state) and is_final(redis.call('GETRANGE', result_key, 0, 31)) then
  return 0
end

redis.call('SET', result_key, state)
if lifetime_seconds ~= '0' then
  redis.call('EXPIRE', result_key, lifetime_seconds)
end
return redis.call('PUBLISH', result_key, state)
