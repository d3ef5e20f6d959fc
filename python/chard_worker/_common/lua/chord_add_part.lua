-- Adds a part's result to a chord, unless the part has been counted. Returns nothing.

local results_key = KEYS[1]
local counted_key = KEYS[2]
local part_id = ARGV[1]
-- `0` for no expiry.
local lifetime_seconds = ARGV[2]
-- The command by which Celery would add the result. The remaining arguments follow its key.
local add_command = ARGV[3]
local first_command_argument = 4

-- IDs without results are left from an earlier chord with the same ID.
if redis.call('EXISTS', results_key) == 0 then
  redis.call('DEL', counted_key)
end
if redis.call('SADD', counted_key, part_id) == 1 then
  redis.call(add_command, results_key, unpack(ARGV, first_command_argument))
end
if lifetime_seconds ~= '0' then
  redis.call('EXPIRE', counted_key, lifetime_seconds)
end
