-- Declares a queue and adds its bindings. Returns 1, or fails if one of the queue's keys has the wrong type.

local queue = ARGV[1]
-- The length at which the queue rejects messages: a number, an empty string for no limit, or `same` to keep the limit.
local max_length = ARGV[2]
-- The remaining arguments are pairs of a set of bindings and a member to add.
local first_binding = 3

-- include: broker
-- include: full_server
-- include: lists

allow_full_server()

-- These reads only check the types of the keys.
total_length(lists_of(queue))
call('HLEN', unacked_key)
call('ZCARD', unacked_index_key)

local queues_key = own_prefix .. 'queues'
if max_length == 'same' then
  call('HSETNX', queues_key, queue, '')
else
  call('HSET', queues_key, queue, max_length)
end

for i = first_binding, #ARGV, 2 do
  local bindings_key = ARGV[i]
  local binding = ARGV[i + 1]
  call('SADD', bindings_key, binding)
end
return 1
