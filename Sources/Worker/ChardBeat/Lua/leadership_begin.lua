-- Makes the caller the leader that may write to the store. Returns 1, or -1 if a leader with a higher fence has begun.

local leader_key = KEYS[1]
local successor_key = KEYS[2]
local fence = ARGV[1]
local token = ARGV[2]

local leader = redis.call('GET', leader_key)
if leader and tonumber(string.match(leader, '^%d+')) > tonumber(fence) then
  return -1
end

redis.call('SET', leader_key, fence .. ' ' .. token)
redis.call('DEL', successor_key)
return 1
