-- Deletes a chord's keys, and records that it is done. Returns 1, or 0 if the caller does not have the claim.

local claim_key = KEYS[1]
local results_key = KEYS[2]
local added_key = KEYS[3]
local size_key = KEYS[4]
local counted_key = KEYS[5]
local token = ARGV[1]
local remembered_seconds = ARGV[2]

if redis.call('GET', claim_key) ~= token then
  return 0
end

redis.call('DEL', results_key, added_key, size_key, counted_key)
redis.call('SET', claim_key, 'done', 'EX', remembered_seconds)
return 1
