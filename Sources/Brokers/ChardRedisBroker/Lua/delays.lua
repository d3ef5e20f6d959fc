-- A delayed message is a record in `unacked`. Its receipt is in the queue's sorted set `delayed`, and ends with the
-- name of its store, a colon and its priority step.

-- include: records

-- Deletes delayed messages until their records fill `byte_limit`. Each one's list and message are first passed to
-- `move`, if that is given. Returns the number of deleted receipts, and the number and bytes of their messages.
local function remove_delayed(queue, receipts, byte_limit, move)
  local receipt_count = 0
  local message_count = 0
  local bytes = 0
  for _, receipt in ipairs(receipts) do
    local store, step = string.match(receipt, '^(.*):(%d+)$')
    local hash_key, index_key = store_keys(store)
    local record = step and call('HGET', hash_key, receipt)
    if record then
      if move then
        local suffix = step == '0' and '' or separator .. step
        move(key_prefix .. queue .. suffix, message_of(record))
      end
      message_count = message_count + 1
      bytes = bytes + #record
    end

    call('HDEL', hash_key, receipt)
    call('ZREM', index_key, receipt)
    call('ZREM', own_prefix .. 'delayed:' .. queue, receipt)
    receipt_count = receipt_count + 1
    if bytes >= byte_limit then
      break
    end
  end
  return receipt_count, message_count, bytes
end
