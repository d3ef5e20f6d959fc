-- Makes an entry count from the last run of another scheduler.
--
-- Returns the new mark of imports, or 0 if Chard has sent a run by the same schedule. Such a run is never taken back.

local last_runs_key = KEYS[1]
local begun_key = KEYS[2]
local import_mark_key = KEYS[3]
local entry = ARGV[1]
local time = ARGV[2]
local fingerprint = ARGV[3]

local last_run = redis.call('HGET', last_runs_key, entry)
local begun = redis.call('HGET', begun_key, entry)
local has_run = last_run and begun and begun ~= ''
if has_run and string.match(last_run, ' (.*)') == fingerprint then
  return 0
end

redis.call('HSETNX', begun_key, entry, '')
redis.call('HSET', last_runs_key, entry, time .. ' ' .. fingerprint)
return redis.call('INCR', import_mark_key)
