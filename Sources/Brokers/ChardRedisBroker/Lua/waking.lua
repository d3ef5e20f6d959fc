-- Notifies sessions that they should look at a queue.

-- Returns whether the lease's session is connected.
local function wake(lease_id, queue)
  local receivers = redis.pcall('PUBLISH', wake_channel_prefix .. lease_id, queue)
  return type(receivers) == 'number' and receivers > 0
end

-- Wakes the idle consumer whose turn it is, unless that is `caller`, and returns it. Consumers that have disconnected
-- are removed from the line.
local function wake_next(queue, caller)
  local idle_key = own_prefix .. 'idle:' .. queue
  while true do
    local consumer = call('ZRANGE', idle_key, '0', '0')[1]
    if not consumer or consumer == caller or wake(consumer, queue) then
      return consumer
    end
    call('ZREM', idle_key, consumer)
  end
end
