-- Whether a later run has taken over a task. The task's lease decides if it has one, and otherwise the checkpoint's
-- fence.
local function is_fenced_off(checkpoint_key, lease_key, fence)
  if lease_key then
    local state, lease_fence = unpack(redis.call('HMGET', lease_key, 'state', 'fence'))
    return state and (state ~= 'held' or lease_fence ~= fence)
  end

  local highest_fence = tonumber(redis.call('HGET', checkpoint_key, 'fence') or 0)
  return highest_fence > tonumber(fence)
end
