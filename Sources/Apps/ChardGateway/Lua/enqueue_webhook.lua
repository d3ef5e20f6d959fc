-- Stores the body of a waiting webhook, and makes its first attempt due. Returns nothing.

-- include: schedule_webhook

local waiting_key = KEYS[1]
local due_key = KEYS[2]
local webhook_prefix = ARGV[1]
local subject = ARGV[2]
local body = ARGV[3]

-- include: clock

local webhook_key = webhook_prefix .. subject
if redis.call('HGET', webhook_key, 'state') ~= 'waiting' then
  return
end

redis.call('HSET', webhook_key, 'state', 'delivering', 'body', body)
redis.call('ZREM', waiting_key, subject)
schedule_webhook(due_key, webhook_key, subject, now)
