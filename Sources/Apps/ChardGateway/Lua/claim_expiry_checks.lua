-- Returns the IDs of the unfinished tasks whose check is due, and schedules their next check.
local unfinished_key = KEYS[1]
local interval_milliseconds = ARGV[1]
local limit = ARGV[2]

-- include: clock

local ids = redis.call('ZRANGEBYSCORE', unfinished_key, '-inf', string.format('%d', now), 'LIMIT', 0, limit)
for _, id in ipairs(ids) do
  redis.call('ZADD', unfinished_key, string.format('%d', now + interval_milliseconds), id)
end
return ids
