-- Adds a message that consumers get only after a delay. `delays.lua` describes how it is stored.
--
-- Returns 1, or -2 if the lease of a move has ended.

local queue = ARGV[1]
local list = ARGV[2]
local receipt = ARGV[3]
-- See `screening.lua`.
local condition = ARGV[4]
local message = ARGV[5]
local record_end = ARGV[6]
local delay_milliseconds = ARGV[7]
-- How many seconds before the message is due Celery should consider it received.
local lead_seconds = ARGV[8]
-- In microseconds since 1970, by the sender's clock. Empty if the message has no ETA to be sorted by.
local eta = tonumber(ARGV[9])

-- include: broker
-- include: full_server
-- include: screening
-- include: server_time
-- include: waking

local consumers_key = own_prefix .. 'consumers:' .. queue
local delayed_key = own_prefix .. 'delayed:' .. queue

-- How far the ETA may be from the end of the delay, which counts where the clocks disagree by more. A worker holds a
-- message that comes early, so that limit is wider.
local MAX_EARLY_MILLISECONDS = 1000
local MAX_LATE_MILLISECONDS = 100

-- Prefers the ETA, because each delay has spent a different time on its way here.
local function due_milliseconds()
  local delay_end = server_time().milliseconds + delay_milliseconds
  local difference = eta and eta / 1000 - delay_end
  if difference and difference >= -MAX_EARLY_MILLISECONDS and difference <= MAX_LATE_MILLISECONDS then
    return eta / 1000
  end
  return delay_end
end

local function add_delayed()
  local due_time = due_milliseconds()
  call('ZADD', delayed_key, string.format('%.3f', due_time), receipt)
  call('ZADD', unacked_index_key, integer_text(math.max(1, due_time / 1000 - lead_seconds)), receipt)
  call('HSET', unacked_key, receipt, '[' .. message .. record_end)

  -- One consumer must learn that the next message is due earlier than it expects.
  local is_next = call('ZRANGE', delayed_key, '0', '0')[1] == receipt
  if is_next and not wake_next(queue) then
    wake(call('ZRANGE', consumers_key, '0', '0')[1], queue)
  end
end

allow_full_server()
local is_new = screen({condition})
if not is_new then
  return -2
end

if is_new[1] then
  if call('EXISTS', consumers_key) == 0 then
    -- Without one of Chard's consumers nobody would move it in time, and Celery's workers honour its ETA themselves.
    call('LPUSH', list, message)
  else
    add_delayed()
  end
end
record_conditions({condition}, is_new, 1)
return 1
