-- Replaces an entry's current run. Returns 1, or 0 if the stored run is not the expected one.

local current_key = KEYS[1]
local entry = ARGV[1]
-- For both runs, an empty string means none.
local expected_run = ARGV[2]
local new_run = ARGV[3]

if (redis.call('HGET', current_key, entry) or '') ~= expected_run then
  return 0
end

if new_run == '' then
  redis.call('HDEL', current_key, entry)
else
  redis.call('HSET', current_key, entry, new_run)
end
return 1
