-- Begins a lease, and records its store for the worker that may have to release it. Returns 1 if the lease is new.
local function begin_lease(lease_id, now)
  if store_name ~= '' then
    call('HSET', own_prefix .. 'stores', lease_id, store_name)
  end
  return call('ZADD', leases_key, integer_text(now + lease_time), lease_id)
end
