-- Returns the number of a queue's messages and the number of its consumers, or nil if the queue does not exist.

local queue = ARGV[1]

-- include: broker
-- include: counts
-- include: existence

return queue_exists(queue) and queue_counts(queue)
