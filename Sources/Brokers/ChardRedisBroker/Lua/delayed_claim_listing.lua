-- Chooses the one worker that lists a queue's delayed messages in reply to a request.
--
-- Returns 1 to the first caller with this ticket if the queue has delayed messages, and otherwise 0.

local queue = ARGV[1]
local ticket = ARGV[2]

-- include: broker
-- include: full_server

local CLAIM_SECONDS = '60'

allow_full_server()
if call('EXISTS', own_prefix .. 'delayed:' .. queue) == 0 then
  return 0
end

local claim_key = own_prefix .. 'listed:' .. ticket .. ':' .. queue
return call('SET', claim_key, '', 'NX', 'EX', CLAIM_SECONDS) and 1 or 0
