-- Moves one batch of messages from another queue to the front of this one. It also replaces their routing key, because
-- Celery sends retries there.
--
-- Returns the number of moved messages, and 1 if more may be left or else 0.

local queue = ARGV[1]
local source_queue = ARGV[2]
-- The routing keys as a message has them, with the name of the field.
local old_routing_key = ARGV[3]
local new_routing_key = ARGV[4]

-- include: broker
-- include: full_server
-- include: lists

local BATCH_SIZE = 1000
local MAX_READ_SIZE = 64

-- Replaces the last occurrence of the old routing key.
local function reroute(message)
  local position
  local next_position = string.find(message, old_routing_key, 1, true)
  while next_position do
    position = next_position
    next_position = string.find(message, old_routing_key, position + 1, true)
  end

  if not position then
    return message
  end
  return string.sub(message, 1, position - 1) .. new_routing_key .. string.sub(message, position + #old_routing_key)
end

allow_full_server()
local target_lists = lists_of(queue)
local count = 0
local bytes = 0
for step, source_list in ipairs(lists_of(source_queue)) do
  while count < BATCH_SIZE and bytes < BATCH_BYTES do
    -- Reads grow gradually, and each is likely to fill at most an eighth of the batch's bytes.
    local likely_to_fit = 1 + math.floor(count * BATCH_BYTES / (8 * bytes + 1))
    local read_size = math.min(1 + count, MAX_READ_SIZE, likely_to_fit)
    local messages = call('LRANGE', source_list, '0', integer_text(read_size - 1))
    if #messages == 0 then
      break
    end

    for i, message in ipairs(messages) do
      messages[i] = reroute(message)
      count = count + 1
      bytes = bytes + #message
    end
    call('RPUSH', target_lists[step], unpack(messages))
    call('LTRIM', source_list, integer_text(#messages), '-1')
  end
end
return {count, math.min(count, 1)}
