-- The index of the messages of failed tasks. `FailedMessages` describes the keys.

local order_key = KEYS[1]
local entries_key = KEYS[2]
local total_key = KEYS[3]
-- What precedes a task's ID in the key of its message.
local message_prefix = ARGV[1]

local function remove_message(id)
  local entry = redis.call('HGET', entries_key, id)
  redis.call('ZREM', order_key, id)
  redis.call('HDEL', entries_key, id)
  redis.call('DEL', message_prefix .. id)
  if entry then
    redis.call('DECRBY', total_key, string.match(entry, '^%d+'))
  end
end
