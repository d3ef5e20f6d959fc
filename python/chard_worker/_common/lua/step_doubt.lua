-- Records that a step's run has ended without knowing whether the step took effect. Returns 1.

-- `step.lua` binds the keys and the token.
local reason = ARGV[2]

-- include: step

if is_open and not step.reason then
  redis.call('HSET', step_key, 'until', 0, 'reason', reason)
end
return 1
