-- Adds to one field of a metric, and notifies its watchers. Returns nothing.

local metric_key = KEYS[1]
local field = ARGV[1]
local amount = ARGV[2]
local origin = ARGV[3]

redis.call('HINCRBY', metric_key, field, amount)
redis.call('PUBLISH', metric_key, '{"change": "counted", "node": "python", ' .. origin .. '}')
