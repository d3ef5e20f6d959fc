-- Deletes the claim on a chord's callback, unless the callback has been sent. Returns nothing.

local claim_key = KEYS[1]

if redis.call('GET', claim_key) ~= 'done' then
  redis.call('DEL', claim_key)
end
