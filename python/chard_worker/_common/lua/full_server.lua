-- Goes before a script that a full server has rejected, and lets it run until memory has grown by a tenth. After that
-- it returns the server's own error. `FullServer.swift` explains why.

-- Holds the memory that was in use when the server became full. It follows the keys of the script itself.
local baseline_key = KEYS[#KEYS]

local BASELINE_SECONDS = 3600
local MAX_GROWTH = 1.1

local used_memory = tonumber(string.match(redis.call('INFO', 'memory'), 'used_memory:(%d+)'))

-- After its first write, a script may add data to a full server. EXPIRE is such a write.
if redis.call('EXPIRE', baseline_key, BASELINE_SECONDS) == 0 then
  redis.call('SET', baseline_key, used_memory, 'EX', BASELINE_SECONDS)
end
if used_memory > MAX_GROWTH * redis.call('GET', baseline_key) then
  return redis.error_reply("OOM command not allowed when used memory > 'maxmemory'.")
end
