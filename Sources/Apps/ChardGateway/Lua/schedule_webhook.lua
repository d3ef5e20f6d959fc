-- Defines `schedule_webhook`, which gives a webhook a time in one of the sorted sets of `WebhookQueue`.
--
-- It also renews a long expiry, so the keys of a client that was removed from the settings disappear.
local function schedule_webhook(set_key, webhook_key, subject, milliseconds)
  local key_lifetime_seconds = 30 * 86400
  redis.call('ZADD', set_key, string.format('%d', milliseconds), subject)
  redis.call('EXPIRE', set_key, key_lifetime_seconds)
  redis.call('EXPIRE', webhook_key, key_lifetime_seconds)
end
