-- Stores the answer of a step, unless it has one. Returns the first answer.

-- `step.lua` binds the keys and the token.
local answer = ARGV[2]
local lifetime_milliseconds = ARGV[3]

-- include: step
-- include: step_creation

if step.answer then
  return step.answer
end

if not step.token then
  create_step()
end
redis.call('HSET', step_key, 'answer', answer)
redis.call('PEXPIRE', step_key, lifetime_milliseconds)
return answer
