-- Changes the environment and the queue of tasks that the broker has not confirmed, and renews the request's lease.
-- Returns 0 if a later request has taken the idempotency key over or a record is missing, and otherwise 1.
--
-- `TaskLedger` describes the keys. KEYS[1] only selects the client's node of a cluster.

-- include: padded_time

local prefix = ARGV[1]
-- Empty if the request has no idempotency key.
local key_hash = ARGV[2]
local token = ARGV[3]
local lease = ARGV[4]
local tasks = {}
for position = 5, #ARGV, 3 do
  tasks[#tasks + 1] = {
    id = ARGV[position],
    environment = ARGV[position + 1],
    queue = ARGV[position + 2],
  }
end

-- include: clock

local in_flight_key = prefix .. 'flight'
local idempotency_key = key_hash ~= '' and prefix .. 'key:' .. key_hash

local old_entries
if idempotency_key then
  local state, holder, stored_tasks = unpack(redis.call('HMGET', idempotency_key, 'state', 'token', 'tasks'))
  if state ~= 'sending' or holder ~= token then
    return 0
  end
  old_entries = stored_tasks
end

local new_entry_by_id = {}
for _, task in ipairs(tasks) do
  local record_key = prefix .. 'task:' .. task.id
  local created, rest = string.match(redis.call('GET', record_key) or '', '^(%d+) [^ ]* (.*)$')
  if not created then
    return 0
  end
  local record = created .. ' ' .. task.environment .. ' ' .. rest
  redis.call('SET', record_key, record, 'PX', redis.call('PTTL', record_key) + 1)

  local due = string.match(redis.call('HGET', in_flight_key, task.id) or '', '^%d+')
  if due then
    redis.call('HSET', in_flight_key, task.id, due .. ' ' .. task.environment .. ' ' .. task.queue)
  end
  new_entry_by_id[task.id] = task.id .. ':' .. task.environment
end

if idempotency_key then
  local entries = string.gsub(old_entries, '([^ :]+):[^ ]*', new_entry_by_id)
  redis.call('HSET', idempotency_key, 'tasks', entries, 'lease', padded_time(now + lease))
end
return 1
