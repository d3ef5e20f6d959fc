-- Moves one batch of a queue's delayed messages to the front of its lists.
--
-- Returns the number of moved messages, and 1 if more may be left or else 0.

local queue = ARGV[1]

-- include: broker
-- include: delays
-- include: full_server

local BATCH_SIZE = 500

local function push_to_front(list, message)
  call('RPUSH', list, message)
end

allow_full_server()

-- The latest message goes first, so that the earliest ends up at the front.
local latest = call('ZRANGE', own_prefix .. 'delayed:' .. queue, integer_text(-BATCH_SIZE), '-1')
local receipts = {}
for i = #latest, 1, -1 do
  receipts[#receipts + 1] = latest[i]
end

local receipt_count, message_count = remove_delayed(queue, receipts, BATCH_BYTES, push_to_front)
return {message_count, math.min(receipt_count, 1)}
