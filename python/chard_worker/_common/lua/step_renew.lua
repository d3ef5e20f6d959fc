-- Extends the time for which a step's run counts as alive, unless the step is done or in doubt. Returns 1.

-- `step.lua` binds the keys and the token.
local lease_milliseconds = ARGV[2]
local lifetime_milliseconds = ARGV[3]

-- include: clock
-- include: step

if is_open and not step.reason then
  redis.call('HSET', step_key, 'until', now + lease_milliseconds)
  redis.call('PEXPIRE', step_key, string.format('%.0f', lease_milliseconds + lifetime_milliseconds))
end
return 1
