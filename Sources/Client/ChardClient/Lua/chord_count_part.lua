-- Counts a chord's part once, and claims the chord's body if all parts are there. `ChordCommands` describes the keys.
--
-- Returns the number of counted parts, the number of parts added later, the chord's size or nil, and 1 if the caller
-- has the claim or else 0. The first number is -1 if the chord is done.

local results_key = KEYS[1]
local added_key = KEYS[2]
local size_key = KEYS[3]
local counted_key = KEYS[4]
local claim_key = KEYS[5]
local task_id = ARGV[1]
local result = ARGV[2]
local index = ARGV[3]
-- `0` for no expiry.
local lifetime_seconds = ARGV[4]
local claim_seconds = ARGV[5]
local token = ARGV[6]
local is_ordered = ARGV[7] == '1'
local is_repeated_message = ARGV[8] == '0'
-- The size that the chord's body states, or an empty string.
local stated_size = ARGV[9]

-- If the chord is done, a new message belongs to its next run, and so it is still recorded.
local is_done = redis.call('GET', claim_key) == 'done'
if is_done and is_repeated_message then
  return {-1, 0, false, 0}
end

if redis.call('SADD', counted_key, task_id .. ':' .. index) == 1 then
  if is_ordered then
    redis.call('ZADD', results_key, index, result)
  else
    redis.call('RPUSH', results_key, result)
  end
  if stated_size ~= '' then
    redis.call('SETNX', size_key, stated_size)
  end
end
if lifetime_seconds ~= '0' then
  for _, key in ipairs({results_key, added_key, size_key, counted_key}) do
    redis.call('EXPIRE', key, lifetime_seconds)
  end
end
if is_done then
  return {-1, 0, false, 0}
end

local count = redis.call(is_ordered and 'ZCARD' or 'LLEN', results_key)
local added = tonumber(redis.call('GET', added_key) or 0)
local size = redis.call('GET', size_key)
local is_complete = size and count >= tonumber(size) + added
local has_claim = is_complete and redis.call('SET', claim_key, token, 'NX', 'EX', claim_seconds)
return {count, added, size, has_claim and 1 or 0}
