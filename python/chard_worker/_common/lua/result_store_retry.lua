-- Stores and publishes the state RETRY, unless the task has a final state.
--
-- Returns the stored FAILURE or REVOKED that it has left in place, and otherwise nothing.

local result_key = KEYS[1]
local document = ARGV[1]
-- `0` for no expiry.
local lifetime_seconds = ARGV[2]
-- A stored FAILURE or REVOKED that may be overwritten, or an empty string.
local outdated_document = ARGV[3]

local status = string.match(redis.call('GETRANGE', result_key, 0, 19), '^{"status": "(%u+)"')
if status == 'SUCCESS' then
  return
end
if status == 'FAILURE' or status == 'REVOKED' then
  local stored = redis.call('GET', result_key)
  if stored ~= outdated_document then
    return stored
  end
end

if lifetime_seconds == '0' then
  redis.call('SET', result_key, document)
else
  redis.call('SETEX', result_key, lifetime_seconds, document)
end
redis.call('PUBLISH', result_key, document)
