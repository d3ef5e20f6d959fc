-- Deletes one batch of a queue's delayed messages.
--
-- Returns the number of deleted messages, and 1 if more may be left or else 0.

local queue = ARGV[1]

-- include: broker
-- include: delays
-- include: full_server

local BATCH_SIZE = '500'

allow_full_server()
local receipts = call('ZRANGEBYSCORE', own_prefix .. 'delayed:' .. queue, '-inf', '+inf', 'LIMIT', '0', BATCH_SIZE)
local receipt_count, message_count = remove_delayed(queue, receipts, BATCH_BYTES)
return {message_count, math.min(receipt_count, 1)}
