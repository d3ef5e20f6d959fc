-- The time that a lease has left.

-- include: server_time

-- Returns the milliseconds until the lease expires, which may be negative, or false if the lease has been released.
local function lease_time_left(lease_id)
  local now = server_time().milliseconds
  local deadline = call('ZSCORE', leases_key, lease_id)
  return deadline and deadline - now
end
