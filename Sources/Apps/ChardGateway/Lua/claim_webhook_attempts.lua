-- Leases the next attempts of the webhooks that are due, for `lease` milliseconds.
-- Returns a list for each attempt: the subject, the URL, the body and the number of the attempt.
--
-- KEYS[1], the set of waiting webhooks, is not used.

-- include: schedule_webhook

local due_key = KEYS[2]
local webhook_prefix = ARGV[1]
local limit = ARGV[2]
local lease = ARGV[3]

-- include: clock

local attempts = {}
for _, subject in ipairs(redis.call('ZRANGEBYSCORE', due_key, '-inf', now, 'LIMIT', 0, limit)) do
  local webhook_key = webhook_prefix .. subject
  local url, body = unpack(redis.call('HMGET', webhook_key, 'url', 'body'))
  if body then
    schedule_webhook(due_key, webhook_key, subject, now + lease)
    local number = redis.call('HINCRBY', webhook_key, 'attempts', 1)
    attempts[#attempts + 1] = {subject, url, body, number}
  else
    redis.call('ZREM', due_key, subject)
  end
end
return attempts
