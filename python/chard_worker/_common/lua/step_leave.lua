-- Deletes a step that has had no effect, so that it can run again. Returns 1.

-- `step.lua` binds the keys and the token.

-- include: step

if is_open then
  redis.call('DEL', step_key)
end
return 1
