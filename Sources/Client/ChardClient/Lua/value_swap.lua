-- Replaces a key's value if it is the expected one. An empty string stands for a missing key. Returns whether it has.

local key = KEYS[1]
local expected = ARGV[1]
local new = ARGV[2]
local lifetime_milliseconds = ARGV[3]

-- A call that is repeated after a lost reply finds the new value.
local stored = redis.call('GET', key) or ''
if stored ~= expected and stored ~= new then
  return 0
end

redis.call('DEL', key)
if new ~= '' then
  redis.call('SET', key, new, 'PX', lifetime_milliseconds)
end
return 1
