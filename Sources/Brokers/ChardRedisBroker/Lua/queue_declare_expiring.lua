-- Declares a queue that expires unless it is declared again.
--
-- Returns the number of its messages and the number of its consumers.

local queue = ARGV[1]
local lifetime_milliseconds = ARGV[2]

-- include: broker
-- include: counts
-- include: full_server
-- include: lists

allow_full_server()
call('SET', own_prefix .. 'expiry:' .. queue, '', 'PX', lifetime_milliseconds)
for _, list in ipairs(lists_of(queue)) do
  call('PEXPIRE', list, lifetime_milliseconds)
end
return queue_counts(queue)
