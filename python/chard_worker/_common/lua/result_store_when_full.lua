-- Stores and publishes a task's state on a server that has reached `maxmemory`. Returns nothing.

-- `full_server.lua` binds the second key.
local result_key = KEYS[1]
local document = ARGV[1]
-- `0` for no expiry.
local lifetime_seconds = ARGV[2]

-- include: full_server

if lifetime_seconds == '0' then
  redis.call('SET', result_key, document)
else
  redis.call('SETEX', result_key, lifetime_seconds, document)
end
redis.call('PUBLISH', result_key, document)
