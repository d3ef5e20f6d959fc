-- Adds a node's totals to those of the nodes that have ended, and removes its fields. A repeat changes nothing. Returns
-- 1.

local metric_key = KEYS[1]
local node = ARGV[1]
-- The remaining arguments are the suffixes of the node's fields.
local first_suffix = 2

-- A node's name ends with the app's mark, which the new fields keep.
local MARK_LENGTH = 16
local retired_node = 'retired#' .. string.sub(node, -MARK_LENGTH)

for i = first_suffix, #ARGV do
  local suffix = ARGV[i]
  local total = redis.call('HGET', metric_key, node .. suffix)
  if total then
    redis.call('HINCRBY', metric_key, retired_node .. suffix, total)
    redis.call('HDEL', metric_key, node .. suffix)
  end
end
return 1
