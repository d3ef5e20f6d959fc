-- Stores a task's state unless it is late, and publishes whichever state is then stored. Every state is late after a
-- SUCCESS. A state that is not final is also late after a FAILURE or REVOKED that came after its run began.
--
-- Returns 1 if it has stored the state, 0 if the state is late, or nil if the stored state is compressed.

local result_key = KEYS[1]
local document = ARGV[1]
-- `0` for no expiry.
local lifetime_seconds = ARGV[2]
-- For a state that is not final: when its run began, as `date_done` would have it without the zone.
local run_began = ARGV[3] or ''

local stored = redis.call('GET', result_key)
local is_compressed = stored and string.byte(stored) == 0
if is_compressed then
  return false
end

local status = stored and string.match(stored, '^{"status": "(%u+)"')
local is_late = status == 'SUCCESS'
if (status == 'FAILURE' or status == 'REVOKED') and run_began ~= '' then
  local date_done = string.match(stored, '"date_done": "([^"+]+)%+00:00"')
  is_late = date_done and date_done > run_began
end
if is_late then
  redis.call('PUBLISH', result_key, stored)
  return 0
end

if tonumber(lifetime_seconds) > 0 then
  redis.call('SETEX', result_key, lifetime_seconds, document)
else
  redis.call('SET', result_key, document)
end
redis.call('PUBLISH', result_key, document)
return 1
