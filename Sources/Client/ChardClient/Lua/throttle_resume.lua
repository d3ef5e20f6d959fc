-- Ends a throttle's pause, and forgets that it has rejected a task. Returns the number of deleted fields.

local budget_key = KEYS[1]

return redis.call('HDEL', budget_key, 'paused', 'refused')
