-- Removes the followers that have their result, and returns how many are left. Several workers may do so at once, so
-- each follower is removed by name.

local followers_key = KEYS[1]
local followers = ARGV

for _, follower in ipairs(followers) do
  redis.call('LREM', followers_key, 1, follower)
end
return redis.call('LLEN', followers_key)
