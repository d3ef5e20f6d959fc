-- Returns 1 if a queue exists, and otherwise nil.

local queue = ARGV[1]

-- include: broker
-- include: existence

return queue_exists(queue) and 1
