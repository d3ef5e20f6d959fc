-- Deletes a metric, and notifies its watchers. Returns 1 if the metric existed, and otherwise 0.

local metric_key = KEYS[1]
local origin = ARGV[1]

if redis.call('UNLINK', metric_key) == 0 then
  return 0
end

redis.call('PUBLISH', metric_key, '{"change": "deleted", ' .. origin .. '}')
return 1
