-- Ends a lease at the request of its own session. Returns the number of held messages that it has requeued.

local lease_id = ARGV[1]
-- The remaining arguments are the receipt, the list and the message of each task that was acknowledged and has not
-- started.
local first_task = 2

-- include: broker
-- include: full_server
-- include: redelivery
-- include: releasing

allow_full_server()
local held_key = own_prefix .. 'held:' .. lease_id
local returned_key = own_prefix .. 'returned:' .. lease_id

for i = first_task, #ARGV, 3 do
  local receipt = ARGV[i]
  local list = ARGV[i + 1]
  local message = ARGV[i + 2]
  local is_acknowledged = call('HEXISTS', held_key, receipt) == 0
  if is_acknowledged and call('SADD', returned_key, receipt) == 1 then
    call('RPUSH', list, mark_redelivered(message))
  end
end

-- If this call is repeated, the set `returned` keeps it from requeuing those tasks again.
local has_tasks = #ARGV >= first_task
return release_lease(lease_id, has_tasks)
