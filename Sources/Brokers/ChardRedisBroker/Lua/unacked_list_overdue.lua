-- Reads one page of the messages that Celery's workers have held for longer than the visibility timeout.
--
-- Returns the rank at which the next page starts or 0, followed by pairs of a delivery tag and its record.

local timeout_seconds = ARGV[1]
local rank = tonumber(ARGV[2])

-- include: broker
-- include: server_time

local PAGE_SIZE = 1000

local overdue_count = call('ZCOUNT', unacked_index_key, '-inf', integer_text(server_time().seconds - timeout_seconds))
local reply = {0}
if overdue_count == 0 then
  return reply
end
if rank >= overdue_count then
  rank = 0
end

local last_rank = math.min(overdue_count, rank + PAGE_SIZE) - 1
local bytes = 0
for _, tag in ipairs(call('ZRANGE', unacked_index_key, integer_text(rank), integer_text(last_rank))) do
  rank = rank + 1
  local is_held_by_celery = string.sub(tag, 1, 6) ~= 'chard:'
  local record = is_held_by_celery and call('HGET', unacked_key, tag)
  if record then
    reply[#reply + 1] = tag
    reply[#reply + 1] = record
    bytes = bytes + #record
    if bytes >= BATCH_BYTES then
      break
    end
  end
end

reply[1] = rank < overdue_count and rank or 0
return reply
