-- Takes messages from the front of a list, and holds them under a lease.

-- include: index_score

-- Moves up to `wanted` messages to `unacked`, and appends them to `reply`. It stops when they fill `byte_limit`. Their
-- receipts are numbered from `serial`. Returns the number of messages and their bytes.
local function take(list, wanted, byte_limit, lease_id, serial, record_end, reply)
  local requested = 1
  local messages = call('LRANGE', list, '-1', '-1')
  if #messages == 0 then
    return 0, 0
  end

  local score = held_score()
  local receipt_prefix = 'chard:' .. lease_id .. ':'
  local held_fields = {}
  local index_entries = {}
  local unacked_fields = {}
  local count = 0
  local bytes = 0
  while true do
    for i = #messages, 1, -1 do
      local message = messages[i]
      local receipt = receipt_prefix .. integer_text(serial + count)
      local offset = 2 * count
      held_fields[offset + 1] = receipt
      held_fields[offset + 2] = list
      index_entries[offset + 1] = score
      index_entries[offset + 2] = receipt
      unacked_fields[offset + 1] = receipt
      unacked_fields[offset + 2] = '[' .. message .. record_end
      reply[#reply + 1] = message
      count = count + 1
      bytes = bytes + #message
    end
    if #messages < requested or count == wanted or bytes >= byte_limit then
      break
    end

    -- Reading a large message into Lua is expensive, so the next read asks only for as many as are likely to fit.
    local likely_to_fit = math.ceil((byte_limit - bytes) * count / (bytes + 1))
    requested = math.min(wanted - count, 8 * count, 64, likely_to_fit)
    messages = call('LRANGE', list, integer_text(-count - requested), integer_text(-count - 1))
  end

  call('HSET', own_prefix .. 'held:' .. lease_id, unpack(held_fields))
  call('ZADD', unacked_index_key, unpack(index_entries))
  call('HSET', unacked_key, unpack(unacked_fields))
  call('LTRIM', list, '0', integer_text(-count - 1))
  return count, bytes
end
