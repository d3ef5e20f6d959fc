-- Writes a circuit breaker's state, but only over the one that the caller has read.
--
-- Returns 1 if it has written or else 0, followed by the stored mark and state, and the time in milliseconds.

local breaker_key = KEYS[1]
local expected_mark = ARGV[1]
local new_mark = ARGV[2]
local new_state = ARGV[3]
local lifetime_milliseconds = ARGV[4]
-- The channel that gets the key, or an empty string.
local channel = ARGV[5]

-- include: clock

local mark = redis.call('HGET', breaker_key, 'mark') or ''
if mark ~= expected_mark then
  return {0, mark, redis.call('HGET', breaker_key, 'state') or '', now}
end

redis.call('HSET', breaker_key, 'mark', new_mark, 'state', new_state)
redis.call('PEXPIRE', breaker_key, lifetime_milliseconds)
if channel ~= '' then
  redis.call('PUBLISH', channel, breaker_key)
end
return {1, new_mark, new_state, now}
