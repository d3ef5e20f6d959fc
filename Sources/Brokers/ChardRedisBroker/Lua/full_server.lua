-- After its first write, a script may add data to a server that has reached `maxmemory`. This write changes nothing,
-- and lets workers drain such a server.
local function allow_full_server()
  call('ZREM', leases_key, '')
end
