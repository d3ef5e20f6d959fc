-- Claims the nonce of a signed message for one delivery, unless it is claimed. Returns the delivery that has the claim.

local nonce_key = KEYS[1]
local delivery = ARGV[1]
local lifetime_seconds = ARGV[2]

redis.call('SET', nonce_key, delivery, 'NX', 'EX', lifetime_seconds)
return redis.call('GET', nonce_key)
