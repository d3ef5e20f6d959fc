-- Ends a lease, for its own session or for another worker that has found it expired.

-- include: dropping
-- include: records
-- include: requeuing

-- Receipts of one lease differ only in their serial number, which has no leading zeros.
local function is_newer_receipt(first, second)
  return #first > #second or (#first == #second and first > second)
end

-- Requeues the lease's messages, drops its properties, and returns the number of requeued messages. If the lease's
-- session may come back, the set `returned` shows it which messages were requeued.
local function release_lease(lease_id, may_come_back)
  local RECEIPTS_PER_COMMAND = 1000
  local WEEK_MILLISECONDS = '604800000'
  local held_key = own_prefix .. 'held:' .. lease_id
  local owned_key = own_prefix .. 'owned:' .. lease_id
  local returned_key = own_prefix .. 'returned:' .. lease_id

  -- The newest message goes first, so that the oldest ends up at the front.
  local receipts = call('HKEYS', held_key)
  table.sort(receipts, is_newer_receipt)
  local hash_key, index_key = store_keys(call('HGET', own_prefix .. 'stores', lease_id))
  local requeued_count = 0
  for _, receipt in ipairs(receipts) do
    requeued_count = requeued_count + requeue(hash_key, index_key, held_key, receipt, 'RPUSH')
  end

  if may_come_back and call('EXISTS', returned_key) == 1 then
    for first = 1, #receipts, RECEIPTS_PER_COMMAND do
      local last = math.min(first + RECEIPTS_PER_COMMAND - 1, #receipts)
      call('SADD', returned_key, unpack(receipts, first, last))
    end
    call('PEXPIRE', returned_key, WEEK_MILLISECONDS)
  else
    call('UNLINK', returned_key)
  end

  for _, property in ipairs(call('SMEMBERS', owned_key)) do
    drop_property(lease_id, property)
  end
  call('DEL', owned_key)

  -- The lease remains while it holds a message that could not be requeued.
  if call('EXISTS', held_key) == 0 then
    call('ZREM', leases_key, lease_id)
    call('HDEL', own_prefix .. 'stores', lease_id)
  end
  return requeued_count
end
