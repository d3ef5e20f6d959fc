-- Releases the properties of a lease.

-- include: lists
-- include: properties
-- include: waking

local function drop_consumer(lease_id, queue)
  local consumers_key = own_prefix .. 'consumers:' .. queue
  local idle_key = own_prefix .. 'idle:' .. queue
  local was_head = call('ZRANGE', idle_key, '0', '0')[1] == lease_id
  call('ZREM', consumers_key, lease_id)
  call('ZREM', idle_key, lease_id)

  local is_unwatched = was_head or call('EXISTS', idle_key) == 0
  if is_unwatched and not wake_next(queue) then
    -- The next consumer of a partition is not in the line of idle consumers.
    local successor = call('ZRANGE', consumers_key, '0', '0')[1]
    if successor then
      wake(successor, queue)
    end
  end
end

local function drop_property(lease_id, property)
  local kind, name = parse_property(property)
  if kind == 'consumer' then
    drop_consumer(lease_id, name)
  elseif kind == 'queue' then
    call('UNLINK', unpack(lists_of(name)))
    call('HDEL', own_prefix .. 'queues', name)
    call('HDEL', own_prefix .. 'finished', name)
  elseif kind == 'binding' then
    call('SREM', parse_binding(name))
  elseif kind == 'name' and call('HGET', own_prefix .. 'names', name) == lease_id then
    call('HDEL', own_prefix .. 'names', name)
  end
end
