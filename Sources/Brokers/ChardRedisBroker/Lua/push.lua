-- Adds messages to one list of a queue.
--
-- Returns how many messages it has accepted, -1 if the queue does not exist, or -2 if the lease of a move has ended.

local queue = ARGV[1]
local list = ARGV[2]
local ignores_maxmemory = ARGV[3] == '1'
-- For a queue that was not declared: -1 if it must exist, 0 for no limit, or the list's lifetime in milliseconds.
local default_lifetime = tonumber(ARGV[4])

-- The remaining arguments are pairs of a condition (see `screening.lua`) and a message.
local first_condition = 5

-- include: broker
-- include: full_server
-- include: lists
-- include: screening

if ignores_maxmemory then
  allow_full_server()
end

local lifetime = 0
local room = math.huge
local max_length = call('HGET', own_prefix .. 'queues', queue)
if not max_length then
  -- include: existence
  lifetime = call('PTTL', own_prefix .. 'expiry:' .. queue)
  if lifetime < 0 then
    lifetime = default_lifetime
  end
  if lifetime < 0 and not queue_exists(queue) then
    return -1
  end
elseif max_length ~= '' then
  room = math.max(0, max_length - total_length(lists_of(queue)))
end

local conditions = {}
for i = first_condition, #ARGV, 2 do
  conditions[#conditions + 1] = ARGV[i]
end

local is_new = screen(conditions)
if not is_new then
  return -2
end

-- A message that was sent before counts as accepted, and needs no room.
local new_messages = {}
local accepted_count = 0
for i = 1, #conditions do
  local message = ARGV[first_condition + 2 * i - 1]
  if is_new[i] then
    if #new_messages == room then
      break
    end
    new_messages[#new_messages + 1] = message
  end
  accepted_count = i
end

if #new_messages > 0 then
  call('LPUSH', list, unpack(new_messages))
end
record_conditions(conditions, is_new, accepted_count)
if lifetime > 0 then
  call('PEXPIRE', list, integer_text(lifetime))
end
return accepted_count
