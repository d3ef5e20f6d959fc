-- Returns for each of a task's writes its position in a document's log, or -1 if it is not applied.

-- The first key is the document.
local log_key = KEYS[2]
-- The arguments are pairs of a write's ID and its delivery.

-- include: state_log

local positions = {}
for i = 1, #ARGV, 2 do
  local write_id = ARGV[i]
  local delivery = ARGV[i + 1]
  positions[#positions + 1] = find_write(log_key, write_id, delivery) or -1
end
return positions
