-- Claims a task for one attempt to send it, unless another attempt has the claim or this one was withdrawn.
--
-- The key holds the number of the attempt that runs, `cancelled`, or the negated number of the last withdrawn attempt.
-- Returns what the key holds afterwards.

local claim_key = KEYS[1]
local attempt = ARGV[1]
local lifetime_seconds = ARGV[2]

if redis.call('SET', claim_key, attempt, 'NX', 'EX', lifetime_seconds) then
  return attempt
end

local holder = redis.call('GET', claim_key)
local last_withdrawn = string.match(holder, '^%-(%d+)$')
if not last_withdrawn or tonumber(attempt) <= tonumber(last_withdrawn) then
  return holder
end

redis.call('SET', claim_key, attempt, 'EX', lifetime_seconds)
return attempt
