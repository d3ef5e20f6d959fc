-- Takes a member that will not run out of its burst. `burst_join.lua` describes the fields.
--
-- Returns the member that takes its place, or nil if there is none.

local burst_key = KEYS[1]
local member = ARGV[1]

local last, is_over, spare, previous_runner = unpack(redis.call('HMGET', burst_key, 'id', 'over', 'spare', 'ran'))
if is_over then
  return last ~= member and last
end
if member == previous_runner then
  return false
end
if member ~= last and member ~= spare then
  return spare or last
end

redis.call('HDEL', burst_key, 'spare')
if member == spare then
  return last
end

if spare then
  redis.call('HSET', burst_key, 'id', spare)
else
  redis.call('HDEL', burst_key, 'id')
end
return spare
