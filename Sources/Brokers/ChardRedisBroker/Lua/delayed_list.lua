-- Reads one page of a queue's delayed messages.
--
-- Returns the last receipt that it has read, followed by the messages. The list is empty after the last page.

local queue = ARGV[1]
-- The last receipt of the previous page.
local cursor = ARGV[2]

-- include: broker
-- include: full_server
-- include: records

local PAGE_SIZE = 1000

local delayed_key = own_prefix .. 'delayed:' .. queue

-- This does without ZRANK, which the permissions of earlier releases lack.
local function rank_after_cursor()
  local due_time = call('ZSCORE', delayed_key, cursor)
  -- If the cursor's message has fallen due and is gone, so are all before it.
  if not due_time then
    return 0
  end

  local rank = call('ZCOUNT', delayed_key, '-inf', '(' .. due_time)
  for _, receipt in ipairs(call('ZRANGEBYSCORE', delayed_key, due_time, due_time)) do
    rank = rank + 1
    if receipt == cursor then
      break
    end
  end
  return rank
end

allow_full_server()
local first = rank_after_cursor()
local reply = {}
local bytes = 0
for _, receipt in ipairs(call('ZRANGE', delayed_key, integer_text(first), integer_text(first + PAGE_SIZE - 1))) do
  local hash_key = store_keys(string.match(receipt, '^(.*):%d+$'))
  local record = call('HGET', hash_key, receipt)
  reply[1] = receipt
  if record then
    reply[#reply + 1] = message_of(record)
    bytes = bytes + #record
  end
  if bytes >= BATCH_BYTES then
    break
  end
end
return reply
