-- Deletes those of the given webhooks that have been waiting for at least `min_age` milliseconds.
-- Returns the subjects of the deleted webhooks.
local waiting_key = KEYS[1]
local webhook_prefix = ARGV[1]
local min_age = tonumber(ARGV[2])
local subjects = {}
for position = 3, #ARGV do
  subjects[#subjects + 1] = ARGV[position]
end

-- include: clock

local dropped = {}
for _, subject in ipairs(subjects) do
  local webhook_key = webhook_prefix .. subject
  local state, registered = unpack(redis.call('HMGET', webhook_key, 'state', 'registered'))
  if state == 'waiting' and now - registered >= min_age then
    redis.call('DEL', webhook_key)
    redis.call('ZREM', waiting_key, subject)
    dropped[#dropped + 1] = subject
  end
end
return dropped
