-- Stores a lease's messages again after the server has lost them. Returns 1, or nil if the lease has been released.

local lease_id = ARGV[1]
-- The remaining arguments are the receipt, the list and the record of each message.
local first_message = 2

-- include: broker
-- include: deadlines
-- include: full_server
-- include: index_score

allow_full_server()
if not lease_time_left(lease_id) then
  return false
end

for i = first_message, #ARGV, 3 do
  local receipt = ARGV[i]
  local list = ARGV[i + 1]
  local record = ARGV[i + 2]
  call('HSET', own_prefix .. 'held:' .. lease_id, receipt, list)
  call('ZADD', unacked_index_key, held_score(), receipt)
  call('HSET', unacked_key, receipt, record)
end
return 1
