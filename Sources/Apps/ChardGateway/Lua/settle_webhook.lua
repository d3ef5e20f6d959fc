-- Records the outcome of an attempt to deliver a webhook. Returns nothing.
--
-- KEYS[1], the set of waiting webhooks, is not used.

-- include: schedule_webhook

local due_key = KEYS[2]
local webhook_prefix = ARGV[1]
local subject = ARGV[2]
local attempt = ARGV[3]
-- `delivered`, `failed`, or `delivering` if another attempt follows.
local new_state = ARGV[4]
local error_text = ARGV[5]
-- The time until the next attempt if there is one, and otherwise the time for which the outcome is kept.
local milliseconds = ARGV[6]

-- include: clock

local webhook_key = webhook_prefix .. subject
local state, latest_attempt = unpack(redis.call('HMGET', webhook_key, 'state', 'attempts'))
if state ~= 'delivering' then
  return
end

-- The failure of an attempt whose lease has ended must not reschedule its successor. A success always counts.
if latest_attempt ~= attempt and new_state ~= 'delivered' then
  return
end

redis.call('HSET', webhook_key, 'state', new_state, 'error', error_text)
if new_state == 'delivering' then
  schedule_webhook(due_key, webhook_key, subject, now + milliseconds)
else
  redis.call('ZREM', due_key, subject)
  redis.call('HDEL', webhook_key, 'body')
  redis.call('PEXPIRE', webhook_key, milliseconds)
end
