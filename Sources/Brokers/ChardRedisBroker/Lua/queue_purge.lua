-- Deletes a queue's ready messages, and one batch of its delayed messages that are due.
--
-- Returns the number of deleted messages, and 1 if more may be left or else 0. Returns nil if the queue does not exist.

local queue = ARGV[1]

-- include: broker
-- include: delays
-- include: existence
-- include: full_server
-- include: lists
-- include: server_time

local BATCH_SIZE = '500'

allow_full_server()
if not queue_exists(queue) then
  return false
end

local now = integer_text(server_time().milliseconds)
local receipts = call('ZRANGEBYSCORE', own_prefix .. 'delayed:' .. queue, '-inf', now, 'LIMIT', '0', BATCH_SIZE)
local receipt_count, due_count = remove_delayed(queue, receipts, BATCH_BYTES)

local lists = lists_of(queue)
local ready_count = total_length(lists)
call('UNLINK', unpack(lists))
return {due_count + ready_count, math.min(receipt_count, 1)}
