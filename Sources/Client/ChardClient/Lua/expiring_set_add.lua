-- Adds members to a sorted set whose scores are the times at which they expire. The set expires with its last member.
-- Returns 1.

local set_key = KEYS[1]
local now_seconds = ARGV[1]
-- The most members that the set keeps, or an empty string for no limit.
local limit = ARGV[2]
-- The remaining arguments are pairs of a score and a member.
local first_score = 3

-- Lua can unpack only a limited number of values at once.
local ARGUMENTS_PER_COMMAND = 2000

for first = first_score, #ARGV, ARGUMENTS_PER_COMMAND do
  local last = math.min(first + ARGUMENTS_PER_COMMAND - 1, #ARGV)
  redis.call('ZADD', set_key, unpack(ARGV, first, last))
end

redis.call('ZREMRANGEBYSCORE', set_key, '-inf', now_seconds)
if limit ~= '' then
  redis.call('ZREMRANGEBYRANK', set_key, limit, -1)
end

local last_expiry = redis.call('ZRANGE', set_key, -1, -1, 'WITHSCORES')[2]
if last_expiry then
  redis.call('EXPIRE', set_key, string.format('%d', math.ceil(last_expiry - now_seconds) + 1))
end
return 1
