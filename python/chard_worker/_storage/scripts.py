"""Copies of `OnceScripts` and `CheckpointScripts` in Swift, which describe them. A test keeps them equal."""

_CLOCK = """
local t = redis.call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)
"""
_PLACE = """
local key = KEYS[1]
if KEYS[2] and redis.call('EXISTS', key) == 0 then
  local shared = redis.call('HMGET', KEYS[2], 'format', 'heir')
  if shared[2] == key or not shared[1] and redis.call('EXISTS', KEYS[2]) == 1 then
    key = KEYS[2]
  elseif KEYS[3] == KEYS[2] then
    if not shared[2] then key = KEYS[2] end
  elseif KEYS[3] and redis.call('EXISTS', KEYS[3]) == 1 then
    key = KEYS[3]
  end
end
local function create()
  redis.call('HSET', key, 'format', 4)
  if key ~= KEYS[1] then redis.call('HSET', key, 'heir', KEYS[1]) end
end
local step = redis.call('HMGET', key, 'token', 'answer', 'until', 'reason', 'lifetime')
local isOpen = step[1] == ARGV[1] and not step[2]
"""
_CHECK = """
if KEYS[2] then
  local l = redis.call('HMGET', KEYS[2], 'state', 'fence')
  if l[1] and (l[1] ~= 'held' or l[2] ~= ARGV[1]) then return -1 end
elseif tonumber(redis.call('HGET', KEYS[1], 'fence') or 0) > tonumber(ARGV[1]) then
  return -1
end
"""

BEGIN = f"""{_CLOCK}{_PLACE}
if step[2] then return {{'done', step[2]}} end
local isOthers = step[3] and (step[4] or not isOpen)
if isOthers and tonumber(step[3]) > now then return {{'wait'}} end
if isOthers and step[1] ~= ARGV[4] then
  if not step[5] then redis.call('HSET', key, 'name', ARGV[5], 'lifetime', ARGV[3]) end
  return {{'doubt', key, step[1]}}
end
if not step[3] then create() end
redis.call('HDEL', key, 'reason')
redis.call('HSET', key, 'token', ARGV[1], 'until', now + ARGV[2], 'since', now, 'lifetime', ARGV[3],
  'name', unpack(ARGV, 5))
redis.call('PEXPIRE', key, string.format('%.0f', ARGV[2] + ARGV[3]))
return {{'run', key, ARGV[1]}}
"""
RENEW = f"""{_CLOCK}{_PLACE}
if isOpen and not step[4] then
  redis.call('HSET', key, 'until', now + ARGV[2])
  redis.call('PEXPIRE', key, string.format('%.0f', ARGV[2] + ARGV[3]))
end
return 1
"""
DOUBT = f"""{_PLACE}
if isOpen and not step[4] then redis.call('HSET', key, 'until', 0, 'reason', ARGV[2]) end
return 1
"""
FINISH = f"""{_PLACE}
if step[2] then return step[2] end
if not step[1] then create() end
redis.call('HSET', key, 'answer', ARGV[2])
redis.call('PEXPIRE', key, ARGV[3])
return ARGV[2]
"""
LEAVE = f"""{_PLACE}
if isOpen then redis.call('DEL', key) end
return 1
"""
TRACK = f"""{_CLOCK}
redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now)
redis.call('ZADD', KEYS[1], now + ARGV[2], ARGV[1])
if redis.call('PTTL', KEYS[1]) < tonumber(ARGV[2]) then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
return 1
"""
WRITE = f"""{_CHECK}
local last = redis.call('HMGET', KEYS[1], 'writer', 'serial')
if last[1] == ARGV[7] and tonumber(last[2]) > tonumber(ARGV[8]) then return 1 end
redis.call('HSET', KEYS[1], 'fence', ARGV[1], 'data', ARGV[3], 'format', ARGV[4], 'size', ARGV[5], 'after', ARGV[6],
  'writer', ARGV[7], 'serial', ARGV[8])
redis.call('EXPIRE', KEYS[1], ARGV[2])
return 1
"""
READ = f"""{_CHECK}
redis.call('HSET', KEYS[1], 'fence', ARGV[1])
redis.call('HSETNX', KEYS[1], 'after', ARGV[3])
redis.call('EXPIRE', KEYS[1], ARGV[2])
return redis.call('HMGET', KEYS[1], 'data', 'format', 'after')
"""
