-- Reads a document for a task, and checks whether the task has already made its next write.
--
-- Returns the stored value, its time to live, and 1 if the write is applied or else 0.

local document_key = KEYS[1]
local log_key = KEYS[2]
-- Either ID may be an empty string.
local write_id = ARGV[1]
local delivery = ARGV[2]
local former_write_id = ARGV[3]

-- include: state_log

local is_applied = write_id ~= '' and find_write(log_key, write_id, delivery)
if not is_applied and former_write_id ~= '' then
  is_applied = find_write(log_key, former_write_id, delivery)
end
return {redis.call('GET', document_key), redis.call('PTTL', document_key), is_applied and 1 or 0}
