-- Deletes a queue with its ready messages, and its bindings to the exchange of the same name. It wakes the queue's
-- consumers, so that they notice.
--
-- Returns the number of deleted keys.

local queue = ARGV[1]

-- include: broker
-- include: full_server
-- include: lists
-- include: waking

allow_full_server()

local bindings_key = key_prefix .. '_kombu.binding.' .. queue
local binding_end = separator .. queue
for _, binding in ipairs(call('SMEMBERS', bindings_key)) do
  if string.sub(binding, -#binding_end) == binding_end then
    call('SREM', bindings_key, binding)
    call('SREM', key_prefix .. '_kombu.binding_permanent.' .. queue, binding)
  end
end

local consumers_key = own_prefix .. 'consumers:' .. queue
for _, consumer in ipairs(call('ZRANGE', consumers_key, '0', '-1')) do
  wake(consumer, queue)
end

call('HDEL', own_prefix .. 'queues', queue)
call('HDEL', own_prefix .. 'finished', queue)
local idle_key = own_prefix .. 'idle:' .. queue
local expiry_key = own_prefix .. 'expiry:' .. queue
return call('UNLINK', consumers_key, idle_key, expiry_key, unpack(lists_of(queue)))
