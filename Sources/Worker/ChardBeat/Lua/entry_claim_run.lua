-- Records a run of an entry before it is sent. Returns 1, or 0 if this run or a later one is already recorded.

-- include: entry_write

-- The same as `RedisBeatStore.keptRuns`.
local KEPT_RUNS = 20

local last_run = redis.call('HGET', last_runs_key, entry)
if last_run and tonumber(string.match(last_run, '^-?%d+')) >= tonumber(time) then
  return 0
end

redis.call('HSET', last_runs_key, entry, time .. ' ' .. fingerprint)
redis.call('HSET', pending_key, entry, time)
redis.call('HSET', begun_key, entry, time)
redis.call('LPUSH', history_key, time)
redis.call('LTRIM', history_key, 0, KEPT_RUNS - 1)
return 1
