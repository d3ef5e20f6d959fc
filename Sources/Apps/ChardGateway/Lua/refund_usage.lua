-- Defines `refund_usage`, which undoes `count_usage` for work that was not started. The rate is not refunded.
--
-- `prefix` starts the client's keys, and `now` is in milliseconds. Each item of `tasks` refunds one unit of today's
-- quota. An item with an `id` also stops counting as in flight. The function returns nothing.
local function refund_usage(prefix, now, tasks)
  local day_milliseconds = 86400000
  local usage_key = prefix .. 'limits'

  local day, used = unpack(redis.call('HMGET', usage_key, 'day', 'used'))
  if tonumber(day) == math.floor(now / day_milliseconds) then
    redis.call('HSET', usage_key, 'used', math.max(0, tonumber(used) - #tasks))
  end

  for _, task in ipairs(tasks) do
    if task.id then
      redis.call('HDEL', prefix .. 'flight', task.id)
    end
  end
end
