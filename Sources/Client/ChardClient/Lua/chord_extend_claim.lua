-- Renews the claim on a chord's body, or takes one that has expired. Returns 1 if the caller has the claim, and
-- otherwise 0.

local claim_key = KEYS[1]
local size_key = KEYS[2]
local token = ARGV[1]
local claim_seconds = ARGV[2]

local owner = redis.call('GET', claim_key)
if owner == token then
  return redis.call('EXPIRE', claim_key, claim_seconds)
end
if owner or redis.call('EXISTS', size_key) == 0 then
  return 0
end

redis.call('SET', claim_key, token, 'EX', claim_seconds)
return 1
