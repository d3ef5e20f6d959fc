-- Records in a run's notice that its message is a dead letter now, or deletes the notice. Returns 1.

local notices_key = KEYS[1]
local name = ARGV[1]
local has_dead_letter = ARGV[2] == '1'
local notice_milliseconds = ARGV[3]

-- After this first write, a full server accepts the others.
redis.call('HDEL', notices_key, name)
if has_dead_letter then
  redis.call('HSET', notices_key, name, 1)
  redis.call('PEXPIRE', notices_key, notice_milliseconds)
end
return 1
