-- Returns the subjects of waiting webhooks whose state should be read now, and schedules their next check.

-- include: schedule_webhook

local waiting_key = KEYS[1]
local webhook_prefix = ARGV[1]
local limit = ARGV[2]

-- include: clock

local min_interval = 200
local max_interval = 10000

local subjects = {}
for _, subject in ipairs(redis.call('ZRANGEBYSCORE', waiting_key, '-inf', now, 'LIMIT', 0, limit)) do
  local webhook_key = webhook_prefix .. subject
  local registered = redis.call('HGET', webhook_key, 'registered')
  if registered then
    -- The interval is a tenth of the age, so short tasks are reported promptly and long ones cost little.
    local interval = math.max(min_interval, math.min(max_interval, math.floor((now - registered) / 10)))
    schedule_webhook(waiting_key, webhook_key, subject, now + interval)
    subjects[#subjects + 1] = subject
  else
    redis.call('ZREM', waiting_key, subject)
  end
end
return subjects
