-- Requeues a message that one of Celery's workers has held for too long.
--
-- Returns 1, or 0 if the message has been acknowledged or requeued meanwhile.

local delivery_tag = ARGV[1]
local message = ARGV[2]
-- The remaining arguments are the lists that get the message.
local first_list = 3

-- include: broker
-- include: full_server
-- include: redelivery

allow_full_server()
if call('HEXISTS', unacked_key, delivery_tag) == 0 then
  return 0
end

for i = first_list, #ARGV do
  local list = ARGV[i]
  call('RPUSH', list, mark_redelivered(message))
end
call('ZREM', unacked_index_key, delivery_tag)
return call('HDEL', unacked_key, delivery_tag)
