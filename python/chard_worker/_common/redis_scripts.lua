-- The scripts that both Swift and Python run. `SharedScripts.swift` and `redis_scripts.py` read this file.
--
-- A line `--- NAME: PARTS` begins a script or a part. The parts that it names are put before its own lines. Comments
-- must have their own lines, and are not sent to Redis.

--- clock:
-- Sets `now`, in milliseconds since 1970.
local t = redis.call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)

--- step-place:
-- A step without `format` is from an earlier release. It may belong to any owner, so it counts for all of them.
-- A task whose whole owner is inherited used to have none, so it still shares steps with the tasks that have none. It
-- stores a step under their key, and `heir` then says which owner also uses it. Other owners keep to their own keys.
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

--- step-begin: clock step-place
-- Arguments: token, milliseconds that the run counts as alive, the lifetime, the token that it may take over from, the
-- step's name, then more fields and their values. Returns `done` and the answer, `wait`, or `run` or `doubt` with the
-- key and the token. A run may repeat it.
if step[2] then return {'done', step[2]} end
local isOthers = step[3] and (step[4] or not isOpen)
if isOthers and tonumber(step[3]) > now then return {'wait'} end
if isOthers and step[1] ~= ARGV[4] then
  if not step[5] then redis.call('HSET', key, 'name', ARGV[5], 'lifetime', ARGV[3]) end
  return {'doubt', key, step[1]}
end
if not step[3] then create() end
redis.call('HDEL', key, 'reason')
redis.call('HSET', key, 'token', ARGV[1], 'until', now + ARGV[2], 'since', now, 'lifetime', ARGV[3],
  'name', unpack(ARGV, 5))
redis.call('PEXPIRE', key, string.format('%.0f', ARGV[2] + ARGV[3]))
return {'run', key, ARGV[1]}

--- step-renew: clock step-place
-- Arguments: token, milliseconds that the run counts as alive from now, the lifetime.
if isOpen and not step[4] then
  redis.call('HSET', key, 'until', now + ARGV[2])
  redis.call('PEXPIRE', key, string.format('%.0f', ARGV[2] + ARGV[3]))
end
return 1

--- step-doubt: step-place
-- Arguments: token, reason.
if isOpen and not step[4] then redis.call('HSET', key, 'until', 0, 'reason', ARGV[2]) end
return 1

--- step-finish: step-place
-- Arguments: token, the answer, the lifetime. Returns the first answer.
if step[2] then return step[2] end
if not step[1] then create() end
redis.call('HSET', key, 'answer', ARGV[2])
redis.call('PEXPIRE', key, ARGV[3])
return ARGV[2]

--- step-leave: step-place
-- Arguments: token.
if isOpen then redis.call('DEL', key) end
return 1

--- step-track: clock
-- Keys: the sorted set of unfinished steps, scored by expiry. Arguments: a member, milliseconds that it is kept.
redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now)
redis.call('ZADD', KEYS[1], now + ARGV[2], ARGV[1])
if redis.call('PTTL', KEYS[1]) < tonumber(ARGV[2]) then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
return 1

--- checkpoint-fence:
-- -1 for a run that is fenced off.
if KEYS[2] then
  local l = redis.call('HMGET', KEYS[2], 'state', 'fence')
  if l[1] and (l[1] ~= 'held' or l[2] ~= ARGV[1]) then return -1 end
elseif tonumber(redis.call('HGET', KEYS[1], 'fence') or 0) > tonumber(ARGV[1]) then
  return -1
end

--- checkpoint-write: checkpoint-fence
-- Keys: checkpoint, lease if there is one. Arguments: fence, seconds that it is kept, data, format, size, after,
-- writer, serial. A write that arrives after a later one of the same writer is skipped, so a write can be repeated.
local last = redis.call('HMGET', KEYS[1], 'writer', 'serial')
if last[1] == ARGV[7] and tonumber(last[2]) > tonumber(ARGV[8]) then return 1 end
redis.call('HSET', KEYS[1], 'fence', ARGV[1], 'data', ARGV[3], 'format', ARGV[4], 'size', ARGV[5], 'after', ARGV[6],
  'writer', ARGV[7], 'serial', ARGV[8])
redis.call('EXPIRE', KEYS[1], ARGV[2])
return 1

--- checkpoint-read: checkpoint-fence
-- Keys: as above. Arguments: fence, seconds that it is kept, after. Answers the fields data, format, after; from here
-- on earlier runs are refused.
redis.call('HSET', KEYS[1], 'fence', ARGV[1])
redis.call('HSETNX', KEYS[1], 'after', ARGV[3])
redis.call('EXPIRE', KEYS[1], ARGV[2])
return redis.call('HMGET', KEYS[1], 'data', 'format', 'after')

--- state-applied:
-- `StateScripts+Tasks.swift` describes the write log.
local function applied(id, delivery)
  return redis.call('LPOS', KEYS[2], id .. 'r') or delivery ~= 'first' and redis.call('LPOS', KEYS[2], id .. 'f')
    or delivery == 'stale' and redis.call('LPOS', KEYS[2], id .. 'd')
end

--- state-commit: state-applied
-- `ARGV`: `write`, `delete` or `expire`; tail; time to live; the expected version, `any` or `none`; the write's ID;
-- delivery; fence, 0 for none; the write's former ID.
-- Returns a StateReply, or `{2, version}` if the write was applied before, or `{3, fence}` if the fence is stale. The
-- log outlives the document by a day, so that a redelivery cannot restore a deleted document. A client calls it without
-- a log.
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

--- is-own:
-- Returns 0 if the value has another app's mark. Arguments: this app's mark.
local kind, text = redis.call('TYPE', KEYS[1])['ok'], ''
if kind == 'string' then text = redis.call('GETRANGE', KEYS[1], 0, 63) end
if kind == 'hash' then text = table.concat(redis.call('HKEYS', KEYS[1]), ' ') end
for mark in string.gmatch(text, 'c4a2d5e5%x%x%x%x%x%x%x%x') do
  if mark ~= ARGV[1] then return 0 end
end
return 1

--- permits:
-- Arguments: a command, and its key or channel. Returns 1 if the server cannot say.
if redis.acl_check_cmd and not redis.acl_check_cmd(ARGV[1], ARGV[2]) then return 0 end
return 1

--- full-server:
-- After its first write, a script may add data to a full server. The key is the script's last.
local used = tonumber(string.match(redis.call('INFO', 'memory'), 'used_memory:(%d+)'))
if redis.call('EXPIRE', KEYS[#KEYS], 3600) == 0 then redis.call('SET', KEYS[#KEYS], used, 'EX', 3600) end
if used > 1.1 * redis.call('GET', KEYS[#KEYS]) then
  return redis.error_reply("OOM command not allowed when used memory > 'maxmemory'.")
end

--- weights-publish:
-- Keys: the weights, and the upload that replaces them. Arguments: writer, time to live, origin. An upload that expired
-- or was lost midway lacks its blank header. A second run returns the first one's version.
local version, writer = string.match(redis.call('GETRANGE', KEYS[1], 0, 63), '^(%d+) plain (%x+) *\n')
if redis.call('GETRANGE', KEYS[2], 0, 0) ~= ' ' then
  redis.call('UNLINK', KEYS[2])
  return writer == ARGV[1] and {1, tonumber(version)} or {-1, 0}
end
if not version and redis.call('EXISTS', KEYS[1]) == 1 then return {-2, 0} end
local time = redis.call('TIME')
local number = version and version + 1 or time[1] * 1000000 + time[2]
local text = string.format('%.0f', number)
local line = text .. ' plain ' .. ARGV[1]
local change = version and 'updated' or 'created'
redis.call('PUBLISH', KEYS[1], '{"change": "' .. change .. '", "version": ' .. text .. ', ' .. ARGV[#ARGV] .. '}')
redis.call('SETRANGE', KEYS[2], 0, line .. string.rep(' ', 63 - #line) .. '\n')
redis.call('RENAME', KEYS[2], KEYS[1])
if ARGV[2] == '0' then redis.call('PERSIST', KEYS[1]) else redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
return {1, number}
