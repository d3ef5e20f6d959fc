-- Removes a message's receipt if it is old enough, and removes all receipts that have expired.
--
-- Returns 0 if the message has no receipt, 1 if the receipt is too recent, or 2 if it was taken.

local receipts_key = KEYS[1]
-- Receipts up to this time have expired.
local expired_time = ARGV[1]
local newest_time_to_take = tonumber(ARGV[2])
-- The remaining arguments are the names that the receipt may have.
local first_name = 3

redis.call('ZREMRANGEBYSCORE', receipts_key, '-inf', expired_time)
for i = first_name, #ARGV do
  local name = ARGV[i]
  local time = redis.call('ZSCORE', receipts_key, name)
  if time then
    if tonumber(time) > newest_time_to_take then
      return 1
    end
    redis.call('ZREM', receipts_key, name)
    return 2
  end
end
return 0
