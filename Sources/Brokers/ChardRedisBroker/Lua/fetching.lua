-- Fetches one queue's messages for a consumer. `settle.lua` describes the request and the reply.
--
-- The idle consumers of a queue form a line, and only its head watches the lists. The head takes its share of what
-- arrives, goes to the back and wakes the next. So tasks spread as they do with `BRPOP`, and each wakes at most two
-- workers.

-- include: lists
-- include: taking
-- include: waking

-- The values of `RedisScripts.Next`.
local NEXT_FETCH = 0
local NEXT_WATCH = 1
local NEXT_WAIT = 2
local NEXT_CANCEL = 3

-- The messages of a reply follow the next step, the time until a delayed message is due, and the number of due
-- messages.
local REPLY_HEADER_LENGTH = 3

local function empty_reply(next_step)
  return {next_step, -1, 0}
end

-- Takes from the lists in the order of their priority. Returns the number of messages and their bytes.
local function take_from_lists(lists, wanted, byte_limit, lease_id, serial, record_end, reply)
  local count = 0
  local bytes = 0
  for i, list in ipairs(lists) do
    if count == wanted or bytes >= byte_limit then
      break
    end
    -- Most queues use only their first list, and one command shows that the others are empty.
    if i == 2 and call('EXISTS', unpack(lists, 2)) == 0 then
      break
    end

    local list_count, list_bytes =
      take(list, wanted - count, byte_limit - bytes, lease_id, serial + count, record_end, reply)
    count = count + list_count
    bytes = bytes + list_bytes
  end
  return count, bytes
end

-- Returns the head of the line, and the number of idle consumers other than this one.
local function read_idle_line(idle_key, lease_id)
  local first_two = call('ZRANGE', idle_key, '0', '1')
  local head = first_two[1]
  if not head or (head == lease_id and not first_two[2]) then
    return head, 0
  end

  local other_count = call('ZCARD', idle_key)
  if call('ZSCORE', idle_key, lease_id) then
    other_count = other_count - 1
  end
  return head, other_count
end

-- Returns the reply for one queue, and the bytes of its messages.
local function fetch(lease_id, request, byte_limit)
  local queue = request.queue
  local wanted = request.wanted
  local serial = request.serial
  local record_end = request.record_end
  local lists = lists_of(queue)
  local reply = empty_reply(NEXT_FETCH)

  if request.mode == 'once' then
    local _, bytes = take_from_lists(lists, wanted, byte_limit, lease_id, serial, record_end, reply)
    return reply, bytes
  end

  local consumers_key = own_prefix .. 'consumers:' .. queue
  if request.mode == 'exclusive' and call('ZRANGE', consumers_key, '0', '0')[1] ~= lease_id then
    local is_consumer = call('ZSCORE', consumers_key, lease_id)
    return empty_reply(is_consumer and NEXT_WAIT or NEXT_CANCEL), 0
  end

  local idle_key = own_prefix .. 'idle:' .. queue
  local head
  local other_idle_count = 0
  local share = wanted
  local due_count = 0
  local due_bytes = 0

  -- A busy queue usually has neither idle consumers nor delayed messages, and one command shows that.
  if call('EXISTS', idle_key, own_prefix .. 'delayed:' .. queue) > 0 then
    -- include: taking_due
    head, other_idle_count = read_idle_line(idle_key, lease_id)

    -- A consumer that is ahead leaves nothing, because those messages could start after its own of a lower rank.
    if other_idle_count > 0 and not request.is_ahead then
      share = math.min(wanted, math.ceil(total_length(lists) / (other_idle_count + 1)))
    end

    -- A full worker leaves due messages to the idle ones, and looks again shortly.
    local RECHECK_MILLISECONDS = 100
    local leaves_due_messages = wanted == 0 and other_idle_count > 0
    local due_wanted = leaves_due_messages and 0 or request.due_wanted
    local wait
    due_count, due_bytes, wait =
      take_due(queue, due_wanted, other_idle_count, byte_limit, lease_id, serial, record_end, reply)
    reply[2] = (leaves_due_messages and wait == 0) and RECHECK_MILLISECONDS or wait
    reply[3] = due_count
  end

  local ready_count, ready_bytes =
    take_from_lists(lists, share, byte_limit - due_bytes, lease_id, serial + due_count, record_end, reply)
  local bytes = due_bytes + ready_bytes
  local has_messages = #reply > REPLY_HEADER_LENGTH
  if not has_messages and not call('ZSCORE', consumers_key, lease_id) then
    return empty_reply(NEXT_CANCEL), 0
  end

  local is_idle = ready_count < wanted and bytes < byte_limit
  if head and has_messages and (other_idle_count > 0 or not is_idle) then
    -- If the head is another consumer, it has stalled or is on its way, and will line up again.
    call('ZREM', idle_key, head, lease_id)
    head = nil
  elseif head and wanted == 0 then
    call('ZREM', idle_key, lease_id)
    if head == lease_id then
      head = nil
    end
  end

  local is_polling = request.mode == 'polling'
  if is_idle and head ~= lease_id and not is_polling then
    local time = server_time()
    call('ZADD', idle_key, 'NX', time.seconds .. string.format('%06d', time.fraction), lease_id)
  end
  if not head and other_idle_count > 0 then
    head = wake_next(queue, lease_id)
  end

  if is_idle then
    local watches = is_polling or not head or head == lease_id
    reply[1] = watches and NEXT_WATCH or NEXT_WAIT
  end
  return reply, bytes
end
