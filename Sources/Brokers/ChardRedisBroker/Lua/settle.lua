-- Acknowledges, requeues and fetches for all of a worker's queues, so that a busy worker needs only one round trip.
--
-- Returns nil if the lease has ended. Otherwise it returns a list for each request: the consumer's next step (see
-- `RedisScripts.Next`), the milliseconds until a delayed message is due or -1, the number of due messages, the due
-- messages, and the other messages.

local lease_id = ARGV[1]
local acknowledged_count = tonumber(ARGV[2])
local front_count = tonumber(ARGV[3])
local back_count = tonumber(ARGV[4])
-- The number of the arguments that follow for `recording.lua`.
local record_argument_count = tonumber(ARGV[5])
local first_record_argument = 6

-- The receipts follow: those to acknowledge, those to requeue at the front, and those to requeue at the back.
local first_acknowledged = first_record_argument + record_argument_count
local first_front = first_acknowledged + acknowledged_count
local first_back = first_front + front_count

-- The remaining arguments are a request for each queue.
local requests = {}
for i = first_back + back_count, #ARGV, 8 do
  requests[#requests + 1] = {
    queue = ARGV[i],
    -- The numbers of queued and of due messages that the consumer has room for.
    wanted = tonumber(ARGV[i + 1]),
    due_wanted = tonumber(ARGV[i + 2]),
    -- The serial number of the first receipt.
    serial = tonumber(ARGV[i + 3]),
    -- `once`, `exclusive`, `shared` or `polling`.
    mode = ARGV[i + 4],
    -- What follows a message in its record.
    record_end = ARGV[i + 5],
    -- The room in a prefetch that several queues share, or nil.
    shared_room = tonumber(ARGV[i + 6]),
    -- The queue's rank if that prefetch keeps kombu's order, or an empty string.
    rank = ARGV[i + 7],
  }
end

-- include: broker
-- include: acknowledging

-- Both requeuing and taking due messages need this file, and each is included in a block of its own.
-- include: records

-- include: fetching

-- Lua can unpack only a limited number of values at once.
local RECEIPTS_PER_COMMAND = 1000

if not call('ZSCORE', leases_key, lease_id) then
  return false
end

-- An acknowledgement is a first write too.
if acknowledged_count == 0 or record_argument_count > 0 then
  -- include: full_server
  allow_full_server()
end

if record_argument_count > 0 then
  -- include: recording
  update_run_records(first_record_argument, first_acknowledged - 1)
end

local held_key = own_prefix .. 'held:' .. lease_id
for first = first_acknowledged, first_front - 1, RECEIPTS_PER_COMMAND do
  local last = math.min(first + RECEIPTS_PER_COMMAND, first_front) - 1
  delete_held(unacked_key, unacked_index_key, held_key, unpack(ARGV, first, last))
end

if front_count + back_count > 0 then
  -- include: requeuing
  for i = first_front, first_back + back_count - 1 do
    local receipt = ARGV[i]
    requeue(unacked_key, unacked_index_key, held_key, receipt, i < first_back and 'RPUSH' or 'LPUSH')
  end
end

if #requests > 1 then
  -- include: ordering
  apply_kombu_order(requests)
end

local replies = {}
local byte_limit = BATCH_BYTES
local shared_room_used = 0
for i, request in ipairs(requests) do
  if request.shared_room and request.rank == '' then
    request.wanted = math.min(request.wanted, request.shared_room - shared_room_used)
  end

  local has_succeeded, reply, bytes = pcall(fetch, lease_id, request, byte_limit)
  if not has_succeeded then
    -- A key of the wrong type cancels only the consumer of its queue.
    local reason = type(reply) == 'table' and reply.err or tostring(reply)
    if not string.find(reason, 'WRONGTYPE', 1, true) then
      return redis.error_reply(reason)
    end
    reply = empty_reply(NEXT_CANCEL)
    bytes = 0
  end
  replies[i] = reply

  if request.shared_room then
    local due_count = reply[3]
    shared_room_used = shared_room_used + #reply - REPLY_HEADER_LENGTH - due_count
  end
  -- Every queue gets at least one message, however large those of the others are.
  byte_limit = math.max(1, byte_limit - bytes)
end
return replies
