-- Writes the records and the receipts of tasks that are about to start. `RedisRunRecords` describes the keys.
--
-- Returns 1. Returns nil and writes nothing if one of the messages has been redelivered, because the caller may then
-- have lost its connection to the broker without knowing it.

local holders_key = KEYS[1]
local records_key = KEYS[2]
local receipts_key = KEYS[3]
local holder = ARGV[1]
local lease_milliseconds = ARGV[2]
local receipt_seconds = ARGV[3]
-- Each task has four arguments: its record's name, its message, its receipt and the mark of a redelivery. The last two
-- may be empty.
local first_task = 4

for i = first_task, #ARGV, 4 do
  local mark = ARGV[i + 3]
  if mark ~= '' and redis.call('ZSCORE', receipts_key, mark) then
    return false
  end
end

-- include: clock

redis.call('ZADD', holders_key, string.format('%d', now + lease_milliseconds), holder)
local time = string.format('%d', now)
for i = first_task, #ARGV, 4 do
  local name = ARGV[i]
  local message = ARGV[i + 1]
  local receipt = ARGV[i + 2]
  redis.call('HSET', records_key, name, message)
  if receipt ~= '' then
    redis.call('ZADD', receipts_key, time, receipt)
  end
end
redis.call('EXPIRE', receipts_key, receipt_seconds)
return 1
