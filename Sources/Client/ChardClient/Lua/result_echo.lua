-- Publishes the stored states of tasks again. Returns nothing.

local result_keys = KEYS

for _, result_key in ipairs(result_keys) do
  local stored = redis.call('GET', result_key)
  if stored then
    redis.call('PUBLISH', result_key, stored)
  end
end
