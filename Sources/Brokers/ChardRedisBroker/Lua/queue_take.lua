-- Takes a queue's next message, and begins or renews the lease that holds it.
--
-- Returns a list with the message, an empty list if the queue is empty, or nil if the queue does not exist.

local queue = ARGV[1]
local lease_id = ARGV[2]
local serial = tonumber(ARGV[3])
local record_end = ARGV[4]

-- include: broker
-- include: existence
-- include: full_server
-- include: leasing
-- include: lists
-- include: server_time
-- include: taking

allow_full_server()
begin_lease(lease_id, server_time().milliseconds)

local reply = {}
for _, list in ipairs(lists_of(queue)) do
  if take(list, 1, BATCH_BYTES, lease_id, serial, record_end, reply) > 0 then
    return reply
  end
end
return queue_exists(queue) and reply
