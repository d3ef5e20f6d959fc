-- Renews a lease and the index entries of its messages. It also counts acknowledgements, and may release expired
-- leases.
--
-- Returns the time in milliseconds, the number of messages requeued from expired leases, and this lease's receipts.
-- Returns nil if the lease has been released.

local lease_id = ARGV[1]
local may_release_others = ARGV[2] == '1'
-- The remaining arguments are pairs of a queue and the number of its new acknowledgements.
local first_queue = 3

-- include: broker
-- include: deadlines
-- include: full_server
-- include: index_score
-- include: releasing
-- include: server_time

local RECEIPTS_PER_RENEWAL = 1000
-- One call releases at most this many leases, and stops when it has requeued more than this many messages.
local MAX_RELEASED_LEASES = '50'
local MAX_REQUEUED_MESSAGES = 5000
-- A renewal is late after half of the lease's time, or after this many milliseconds.
local MAX_RENEWAL_INTERVAL = 5000

local function renew_index_entries(receipts)
  local score = held_score()
  for first = 1, #receipts, RECEIPTS_PER_RENEWAL do
    local entries = {}
    for i = first, math.min(first + RECEIPTS_PER_RENEWAL - 1, #receipts) do
      entries[#entries + 1] = score
      entries[#entries + 1] = receipts[i]
    end
    call('ZADD', unacked_index_key, 'XX', unpack(entries))
  end
end

-- Returns the number of requeued messages.
local function release_expired_leases(now)
  local requeued_count = 0
  local expired = call('ZRANGEBYSCORE', leases_key, '-inf', integer_text(now), 'LIMIT', '0', MAX_RELEASED_LEASES)
  for _, expired_id in ipairs(expired) do
    requeued_count = requeued_count + release_lease(expired_id, true)
    if requeued_count > MAX_REQUEUED_MESSAGES then
      break
    end
  end
  return requeued_count
end

allow_full_server()
local time_left = lease_time_left(lease_id)
if not time_left then
  return false
end

local now = server_time().milliseconds
call('ZADD', leases_key, integer_text(now + lease_time), lease_id)
local receipts = call('HKEYS', own_prefix .. 'held:' .. lease_id)
renew_index_entries(receipts)

for i = first_queue, #ARGV, 2 do
  local queue = ARGV[i]
  local acknowledged_count = ARGV[i + 1]
  call('HINCRBY', own_prefix .. 'finished', queue, acknowledged_count)
end

-- If this renewal is late, the server may have been stopped, and the other renewals are late too.
local is_on_time = lease_time - time_left < math.min(lease_time / 2, MAX_RENEWAL_INTERVAL)
local requeued_count = 0
if may_release_others and is_on_time then
  requeued_count = release_expired_leases(now)
end
return {now, requeued_count, receipts}
