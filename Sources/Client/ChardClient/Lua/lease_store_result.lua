-- Stores a task's state if the writer still has the lease. Returns -1 if it does not, and otherwise the reply of
-- `result_store.lua`.

-- `result_store.lua` binds the first key and the first three arguments.
local lease_key = KEYS[2]
local fence = ARGV[4]
local is_success = ARGV[5] == '1'

local state, stored_fence = unpack(redis.call('HMGET', lease_key, 'state', 'fence'))
if state and (state ~= 'held' or stored_fence ~= fence) then
  return -1
end
if state and is_success then
  redis.call('HSET', lease_key, 'success', 1)
end

-- include: result_store
