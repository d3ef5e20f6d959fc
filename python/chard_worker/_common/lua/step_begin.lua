-- Begins a step, unless it is done, running elsewhere or in doubt. A run may repeat the call.
--
-- Returns `done` and the answer, `wait`, or `run` or `doubt` with the step's key and the token of its run.

-- `step.lua` binds the keys and the token.
local lease_milliseconds = ARGV[2]
local lifetime_milliseconds = ARGV[3]
-- The token of a run in doubt that this run may take over from.
local doubted_token = ARGV[4]
local name = ARGV[5]
-- The remaining arguments are further fields and their values.
local first_field = 6

-- include: clock
-- include: step
-- include: step_creation

if step.answer then
  return {'done', step.answer}
end

local has_other_run = step.alive_until and (step.reason or not is_open)
if has_other_run and tonumber(step.alive_until) > now then
  return {'wait'}
end
if has_other_run and step.token ~= doubted_token then
  if not step.lifetime then
    redis.call('HSET', step_key, 'name', name, 'lifetime', lifetime_milliseconds)
  end
  return {'doubt', step_key, step.token}
end

if not step.alive_until then
  create_step()
end
redis.call('HDEL', step_key, 'reason')
redis.call('HSET', step_key,
  'token', token,
  'until', now + lease_milliseconds,
  'since', now,
  'lifetime', lifetime_milliseconds,
  'name', name,
  unpack(ARGV, first_field))
redis.call('PEXPIRE', step_key, string.format('%.0f', lease_milliseconds + lifetime_milliseconds))
return {'run', step_key, token}
