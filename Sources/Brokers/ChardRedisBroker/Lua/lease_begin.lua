-- Begins the lease of a session. Returns 1 if the lease is new, and otherwise 0.

local lease_id = ARGV[1]

-- include: broker
-- include: full_server
-- include: leasing
-- include: server_time

allow_full_server()
local now = server_time().milliseconds

-- The set exists from the lease's start, so that a session can distinguish a released lease from lost data.
call('SADD', own_prefix .. 'returned:' .. lease_id, '')
return begin_lease(lease_id, now)
