-- Stores webhooks that wait for the end of their subjects. A webhook whose delivery has begun stays unchanged.
-- Returns nothing.

-- include: schedule_webhook

local waiting_key = KEYS[1]
local webhook_prefix = ARGV[1]
local webhooks = {}
for position = 2, #ARGV, 2 do
  webhooks[#webhooks + 1] = {
    subject = ARGV[position],
    url = ARGV[position + 1],
  }
end

-- include: clock

for _, webhook in ipairs(webhooks) do
  local webhook_key = webhook_prefix .. webhook.subject
  local state = redis.call('HGET', webhook_key, 'state')
  if not state or state == 'waiting' then
    redis.call('HSET', webhook_key, 'state', 'waiting', 'url', webhook.url, 'registered', now)
    schedule_webhook(waiting_key, webhook_key, webhook.subject, now)
  end
end
