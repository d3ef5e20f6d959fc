-- Records an operator's decision about a step in doubt. Returns 1, or 0 if that run is no longer in doubt.

-- `step.lua` binds the key and the token. This is the answer if the step took effect. Nil lets the step run again.
local answer = ARGV[2]

-- include: clock
-- include: step

if not is_open or tonumber(step.alive_until) > now then
  return 0
end
if not answer then
  return redis.call('DEL', step_key)
end

redis.call('HSET', step_key, 'answer', answer)
if step.lifetime then
  redis.call('PEXPIRE', step_key, step.lifetime)
end
return 1
