-- Stores the final state of each task unless the task already has one, and stops counting the task as in flight.
-- Returns the first final state of each task. An empty state stands for SUCCESS.
--
-- `TaskLedger` describes the keys. KEYS[1] only selects the client's node of a cluster.
local prefix = ARGV[1]
local tasks = {}
for position = 2, #ARGV, 2 do
  tasks[#tasks + 1] = {
    id = ARGV[position],
    final_state = ARGV[position + 1],
  }
end

local final_states = {}
for index, task in ipairs(tasks) do
  local record_key = prefix .. 'task:' .. task.id
  local success_key = prefix .. 'succeeded:' .. task.id
  local record = redis.call('GET', record_key)
  local stored_failure = record and string.match(record, '\n(.*)')
  local stored_state = stored_failure or redis.call('GET', success_key)

  if record and not stored_state then
    if task.final_state == '' then
      redis.call('SET', success_key, '', 'PX', math.max(redis.call('PTTL', record_key), 0) + 1)
    else
      redis.call('APPEND', record_key, '\n' .. task.final_state)
    end
  end

  redis.call('HDEL', prefix .. 'flight', task.id)
  final_states[index] = stored_state or task.final_state
end
return final_states
