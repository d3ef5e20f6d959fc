-- Takes delayed messages that are due, and holds them under a lease.

-- include: delays
-- include: index_score

-- Returns the milliseconds until the next message is due, or -1 if none is delayed.
local function time_until_due(delayed_key)
  local due_time = call('ZRANGE', delayed_key, '0', '0', 'WITHSCORES')[2]
  if not due_time then
    return -1
  end
  return math.max(0, math.ceil(due_time - server_time().milliseconds))
end

-- Like `take`, but leaves equal shares for the other idle consumers. Also returns the time until the next is due.
local function take_due(queue, wanted, other_idle_count, byte_limit, lease_id, serial, record_end, reply)
  local delayed_key = own_prefix .. 'delayed:' .. queue
  local wait = time_until_due(delayed_key)
  if wait ~= 0 or wanted == 0 then
    return 0, 0, wait
  end

  local now = integer_text(server_time().milliseconds)
  if other_idle_count > 0 then
    local due_count = call('ZCOUNT', delayed_key, '-inf', now)
    wanted = math.min(wanted, math.ceil(due_count / (other_idle_count + 1)))
  end

  local function hold(list, message)
    local receipt = 'chard:' .. lease_id .. ':' .. integer_text(serial)
    call('HSET', own_prefix .. 'held:' .. lease_id, receipt, list)
    call('ZADD', unacked_index_key, held_score(), receipt)
    call('HSET', unacked_key, receipt, '[' .. message .. record_end)
    reply[#reply + 1] = message
    serial = serial + 1
  end

  local receipts = call('ZRANGEBYSCORE', delayed_key, '-inf', now, 'LIMIT', '0', integer_text(wanted))
  local _, count, bytes = remove_delayed(queue, receipts, byte_limit, hold)
  return count, bytes, time_until_due(delayed_key)
end
