-- Returns held messages to their lists.

-- include: acknowledging
-- include: records
-- include: redelivery

-- `push_command` is `RPUSH` for the front of the list, or `LPUSH` for its back. Returns 1 if the message was requeued.
-- Nothing is pushed if another worker has requeued the message. It stays held if its list cannot be written.
local function requeue(hash_key, index_key, held_key, receipt, push_command)
  local list = call('HGET', held_key, receipt)
  local record = list and call('HGET', hash_key, receipt)
  if record then
    local reply = redis.pcall(push_command, list, mark_redelivered(message_of(record)))
    if type(reply) ~= 'number' then
      return 0
    end
  end

  delete_held(hash_key, index_key, held_key, receipt)
  return record and 1 or 0
end
