-- Notifies the watchers of a key, which is also their channel. `origin` is `StateOptions.origin`.
local function announce(key, change, version, origin)
  redis.call('PUBLISH', key, '{"change": "' .. change .. '", "version": ' .. version .. ', ' .. origin .. '}')
end
