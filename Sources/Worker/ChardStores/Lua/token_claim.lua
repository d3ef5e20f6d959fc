-- Claims a message's token for one of its copies. Returns 1, or 0 if that copy is a duplicate.

-- `token_rule.lua` binds the keys and the other arguments.
local claims_per_hash = tonumber(ARGV[5])

-- include: token_rule

local DAY_SECONDS = 86400

-- The newer hash replaces the older after a day, or when it is full.
local seconds_left = redis.call('TTL', newer_claims_key)
local is_fresh = seconds_left < 0
if not is_fresh and (seconds_left < DAY_SECONDS or redis.call('HLEN', newer_claims_key) >= claims_per_hash) then
  redis.call('UNLINK', older_claims_key)
  redis.call('RENAME', newer_claims_key, older_claims_key)
  is_fresh = true
end

redis.call('HSET', newer_claims_key, message, kind .. copy)
if is_fresh then
  redis.call('EXPIRE', newer_claims_key, 2 * DAY_SECONDS)
end
return 1
