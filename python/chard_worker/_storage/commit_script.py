"""A copy of `StateScripts.commit` in Swift, which describes its arguments and replies. A test keeps them equal."""

COMMIT = r"""
local function applied(id, delivery)
  return redis.call('LPOS', KEYS[2], id .. 'r') or delivery ~= 'first' and redis.call('LPOS', KEYS[2], id .. 'f')
    or delivery == 'stale' and redis.call('LPOS', KEYS[2], id .. 'd')
end

local action, ttl, expected, id, delivery, fence = ARGV[1], ARGV[3], ARGV[4], ARGV[5], ARGV[6], ARGV[7]
local highest = KEYS[2] and redis.call('LINDEX', KEYS[2], 0)
if fence == '0' then
  fence = highest or '0'
elseif highest and tonumber(fence) < tonumber(highest) then
  return {3, tonumber(highest)}
end
local version = string.match(redis.call('GETRANGE', KEYS[1], 0, 63), '^(%d+) %l+ %x+\n')
local exists = version or redis.call('EXISTS', KEYS[1]) == 1
local number = tonumber(version or '0')
if highest and (ARGV[8] or '') ~= '' and applied(ARGV[8], delivery) then id = ARGV[8] end
if highest and applied(id, delivery) then
  if expected == 'none' and not redis.call('LPOS', KEYS[2], id .. 'c') then return {0, number} end
  if action ~= 'write' and redis.call('LPOS', KEYS[2], id .. 'm') then return {-1, 0} end
  return {2, number}
end
if exists and not version and not (action == 'delete' and expected == 'any') then return {-2, 0} end
if expected == 'none' then
  if exists then return {0, number} end
elseif expected ~= 'any' then
  if not exists and action == 'write' then return {-1, 0} end
  if exists and version ~= expected then return {0, number} end
end

local change = action == 'delete' and 'deleted' or 'expiry'
if action == 'write' then
  local time = redis.call('TIME')
  change, number = version and 'updated' or 'created', version and number + 1 or time[1] * 1000000 + time[2]
end
local text = string.format('%.0f', number)
if exists or action == 'write' then
  redis.call('PUBLISH', KEYS[1], '{"change": "' .. change .. '", "version": ' .. text .. ', ' .. ARGV[#ARGV] .. '}')
end
if KEYS[2] then
  if highest then redis.call('LPOP', KEYS[2]) end
  if expected == 'none' then redis.call('LPUSH', KEYS[2], id .. 'c') end
  if action ~= 'write' and not exists then redis.call('LPUSH', KEYS[2], id .. 'm') end
  redis.call('LPUSH', KEYS[2], id .. (delivery == 'repeat' and 'r' or 'f'), fence)
  redis.call('LTRIM', KEYS[2], 0, 1000)
  redis.call('PEXPIRE', KEYS[2], string.format('%.0f', (ttl == '0' and 6 * 86400000 or ttl) + 86400000))
end
if action == 'write' then
  if ttl == '0' then
    redis.call('SET', KEYS[1], text .. ARGV[2])
  else
    redis.call('SET', KEYS[1], text .. ARGV[2], 'PX', ttl)
  end
  return {1, number}
end
if not exists then return {-1, 0} end
if action == 'delete' then
  redis.call('UNLINK', KEYS[1])
elseif ttl == '0' then
  redis.call('PERSIST', KEYS[1])
else
  redis.call('PEXPIRE', KEYS[1], ttl)
end
return {1, number}
"""
