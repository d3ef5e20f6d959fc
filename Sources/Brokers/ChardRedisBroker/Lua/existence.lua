-- Whether a queue exists. Celery declares a queue only by binding it, usually to an exchange of the same name.

-- include: lists

local function queue_exists(queue)
  if call('HEXISTS', own_prefix .. 'queues', queue) == 1 then
    return true
  end

  local expiry_key = own_prefix .. 'expiry:' .. queue
  local bindings_key = key_prefix .. '_kombu.binding.' .. queue
  return call('EXISTS', expiry_key, bindings_key, unpack(lists_of(queue))) > 0
end
