-- Renews the leader's lock. Returns 1, or 0 if the caller has lost it.

local lock_key = KEYS[1]
local token = ARGV[1]
local lifetime_milliseconds = ARGV[2]

if redis.call('GET', lock_key) ~= token then
  return 0
end
return redis.call('PEXPIRE', lock_key, lifetime_milliseconds)
