-- Marks the writes of a finished message in a document's log, as `state_log.lua` describes. Returns 1.

-- The first key is the document.
local log_key = KEYS[2]
local write_ids = ARGV

for _, write_id in ipairs(write_ids) do
  local position = redis.call('LPOS', log_key, write_id .. 'f') or redis.call('LPOS', log_key, write_id .. 'r')
  if position then
    redis.call('LSET', log_key, position, write_id .. 'd')
  end
end
return 1
