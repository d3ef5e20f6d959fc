-- The numbers in a queue's status.

-- include: lists
-- include: server_time

-- Returns the number of messages that are ready or due, and the number of consumers whose leases have not ended.
local function queue_counts(queue)
  local now = server_time().milliseconds

  local consumer_count = 0
  for _, consumer in ipairs(call('ZRANGE', own_prefix .. 'consumers:' .. queue, '0', '-1')) do
    local deadline = tonumber(call('ZSCORE', leases_key, consumer) or 0)
    if deadline > now then
      consumer_count = consumer_count + 1
    end
  end

  local ready_count = total_length(lists_of(queue))
  local due_count = call('ZCOUNT', own_prefix .. 'delayed:' .. queue, '-inf', integer_text(now))
  return {ready_count + due_count, consumer_count}
end
