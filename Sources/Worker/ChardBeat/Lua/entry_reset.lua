-- Makes an entry count from a time at which it did not run. Returns 1, or 0 if a last run was imported meanwhile.

-- include: entry_write

if has_new_import() then
  return 0
end

local last_run = redis.call('HGET', last_runs_key, entry)
redis.call('HSETNX', begun_key, entry, last_run and string.match(last_run, '^-?%d+') or '')
redis.call('HSET', last_runs_key, entry, time .. ' ' .. fingerprint)
return 1
