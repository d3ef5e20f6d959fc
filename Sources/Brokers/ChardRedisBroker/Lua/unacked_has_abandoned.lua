-- Returns 1 if a worker whose lease has ended still holds a message of a queue, and otherwise 0.

local leases_key = KEYS[1]
local held_prefix = ARGV[1]
local unacked_key = ARGV[2]

-- The remaining arguments are the queue's lists.
local is_list_of_queue = {}
for i = 3, #ARGV do
  is_list_of_queue[ARGV[i]] = true
end

local next_second = redis.call('TIME')[1] + 1
for _, lease_id in ipairs(redis.call('ZRANGEBYSCORE', leases_key, '-inf', next_second .. '000')) do
  local held = redis.call('HGETALL', held_prefix .. lease_id)
  for i = 1, #held, 2 do
    local receipt = held[i]
    local list = held[i + 1]
    -- After a rollback, Celery's workers restore messages and leave `held` as it is.
    if is_list_of_queue[list] and redis.call('HEXISTS', unacked_key, receipt) == 1 then
      return 1
    end
  end
end
return 0
