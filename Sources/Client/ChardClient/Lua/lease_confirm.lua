-- Deletes a message's receipt from a lease, once its acknowledgement is confirmed. Returns 1 if the receipt was there.

local lease_key = KEYS[1]
local digest = ARGV[1]

return redis.call('HDEL', lease_key, 'receipt:' .. digest)
