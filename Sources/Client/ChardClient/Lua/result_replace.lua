-- Replaces a task's compressed state with its text, and keeps its expiry. Returns 1, or 0 if the state has changed.

local result_key = KEYS[1]
local expected_sha1 = ARGV[1]
-- An empty string deletes the state.
local text = ARGV[2]

local stored = redis.call('GET', result_key)
if not stored or redis.sha1hex(stored) ~= expected_sha1 then
  return 0
end

local time_to_live = redis.call('PTTL', result_key)
if text == '' then
  redis.call('DEL', result_key)
elseif time_to_live > 0 then
  redis.call('SET', result_key, text, 'PX', time_to_live)
else
  redis.call('SET', result_key, text)
end
return 1
