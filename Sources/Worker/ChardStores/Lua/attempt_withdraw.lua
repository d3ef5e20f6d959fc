-- Withdraws the attempts to send a task up to this one. `attempt_claim.lua` describes the key.
--
-- Returns 1, or 0 if a worker has claimed the task or it is cancelled.

local claim_key = KEYS[1]
local attempt = ARGV[1]
local lifetime_seconds = ARGV[2]

local last_withdrawn = string.match(redis.call('GET', claim_key) or '-0', '^%-(%d+)$')
if not last_withdrawn then
  return 0
end

if tonumber(attempt) > tonumber(last_withdrawn) then
  redis.call('SET', claim_key, '-' .. attempt, 'EX', lifetime_seconds)
end
return 1
