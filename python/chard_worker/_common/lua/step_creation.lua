-- Writes the fields that a new step has from the start.

-- include: step

local function create_step()
  local FORMAT = 4
  redis.call('HSET', step_key, 'format', FORMAT)
  if step_key ~= own_key then
    redis.call('HSET', step_key, 'heir', own_key)
  end
end
