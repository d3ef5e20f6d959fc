-- The keys that the scripts of a queue's holding queues have in common. A holding queue is known by its number.

-- A hash of each line's holding queue.
local holding_queues_key = KEYS[1]
-- A list of the holding queues that no line uses.
local free_key = KEYS[2]
-- A hash of the time of each line's last arrival.
local arrivals_key = KEYS[3]
-- A hash of how many further lines share each holding queue, or `-` if it must not be shared.
local sharers_key = KEYS[4]
