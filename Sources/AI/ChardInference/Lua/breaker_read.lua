-- Reads a circuit breaker. Returns 0, the mark of its last write, its state, and the time in milliseconds. The mark and
-- the state are empty strings if there is no breaker.

local breaker_key = KEYS[1]

-- include: clock

local mark = redis.call('HGET', breaker_key, 'mark') or ''
local state = redis.call('HGET', breaker_key, 'state') or ''
return {0, mark, state, now}
