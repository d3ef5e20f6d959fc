-- Takes the leader's lock. The caller's own lock is taken again, because the reply to its last attempt may have been
-- lost.
--
-- Returns 1 and the new fence, or 0 and the milliseconds that are left of another owner's lock.

local lock_key = KEYS[1]
local fence_key = KEYS[2]
local leader_key = KEYS[3]
local token = ARGV[1]
local lifetime_milliseconds = ARGV[2]

local owner = redis.call('GET', lock_key)
if owner and owner ~= token then
  return {0, redis.call('PTTL', lock_key)}
end

redis.call('SET', lock_key, token, 'PX', lifetime_milliseconds)
local fence = redis.call('INCR', fence_key)

-- The store may have seen a higher fence, from a lock in Consul.
local leader = redis.call('GET', leader_key)
local leader_fence = leader and tonumber(string.match(leader, '^%d+')) or 0
if leader_fence >= fence then
  fence = leader_fence + 1
  redis.call('SET', fence_key, string.format('%.0f', fence))
end
return {1, fence}
