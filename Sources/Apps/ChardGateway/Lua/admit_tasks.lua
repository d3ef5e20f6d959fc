-- Checks the tasks of one request against the client's limits and the idempotency key, and records them.
-- `TaskLedger` describes the keys. Times are in milliseconds. Returns one of these lists:
--
-- * `admitted`, the number of this attempt to publish, the time of the first attempt, and the tasks of an earlier
--   attempt if there was one. The number is 0 if the broker has already confirmed the tasks.
-- * `limited`, the reason, and the time until a retry.
-- * `mismatch`, if the idempotency key belongs to another body.
-- * `busy`, if another request with the key is publishing, or if this request was abandoned.

-- include: padded_time
-- include: count_usage

local index_key = KEYS[1]
local prefix = ARGV[1]
-- Empty if the client has no limits.
local limits = ARGV[2]
-- Empty if the request has no idempotency key.
local key_hash = ARGV[3]
local fingerprint = ARGV[4]
local retention = ARGV[5]
local lease = ARGV[6]
local tasks = {}
for position = 7, #ARGV, 6 do
  tasks[#tasks + 1] = {
    id = ARGV[position],
    environment = ARGV[position + 1],
    name = ARGV[position + 2],
    lifetime = ARGV[position + 3],
    queue = ARGV[position + 4],
    due = ARGV[position + 5],
  }
end

-- include: clock

local max_trimmed = 50000
local token = tasks[1].id
local idempotency_key = key_hash ~= '' and prefix .. 'key:' .. key_hash

-- A command that timed out can still arrive, even after the one that undoes it.
if redis.call('EXISTS', prefix .. 'void:' .. token) == 1 then
  return {'busy'}
end

-- A repeated request continues with the IDs and environments of the earlier attempt.
local attempt = 1
local created = now
local earlier_state
local earlier_tasks
if idempotency_key then
  local stored_fingerprint, state, lease_end, last_attempt, stored_created, stored_tasks =
    unpack(redis.call('HMGET', idempotency_key, 'fingerprint', 'state', 'lease', 'attempt', 'created', 'tasks'))
  if stored_fingerprint then
    if stored_fingerprint ~= fingerprint then
      return {'mismatch'}
    end
    if state == 'sending' and tonumber(lease_end) > now then
      return {'busy'}
    end
    attempt = last_attempt + 1
    created = tonumber(stored_created)
    earlier_state = state
    earlier_tasks = stored_tasks

    local index = 0
    for id, environment in string.gmatch(earlier_tasks, '([^ :]+):([^ ]*)') do
      index = index + 1
      tasks[index].id = id
      tasks[index].environment = environment
    end
  end
end

if limits ~= '' then
  local are_counted = earlier_state == 'confirmed' or earlier_state == 'sending'
  local reason, retry_after = count_usage(prefix, limits, now, are_counted and {} or tasks)
  if reason then
    return {'limited', reason, math.ceil(retry_after or 1000)}
  end
end

if earlier_state == 'confirmed' then
  return {'admitted', 0, created, earlier_tasks}
end

local created_text = padded_time(created)
for _, task in ipairs(tasks) do
  local record = created_text .. ' ' .. task.environment .. ' ' .. task.name
  redis.call('SET', prefix .. 'task:' .. task.id, record, 'NX', 'PX', task.lifetime)
  redis.call('ZADD', index_key, 0, created_text .. ' ' .. task.id)
end

-- The index is trimmed at most once a second, which keeps that work off the path of most requests.
if redis.call('PTTL', index_key) < tonumber(retention) then
  redis.call('PEXPIRE', index_key, string.format('%d', retention + 1000))
  local expired = redis.call('ZLEXCOUNT', index_key, '-', '(' .. padded_time(now - retention))
  if expired > 0 then
    redis.call('ZREMRANGEBYRANK', index_key, 0, math.min(expired, max_trimmed) - 1)
  end
end

if idempotency_key then
  local entries = {}
  for index, task in ipairs(tasks) do
    entries[index] = task.id .. ':' .. task.environment
  end
  redis.call('HSET', idempotency_key,
    'fingerprint', fingerprint,
    'state', 'sending',
    'lease', padded_time(now + lease),
    'attempt', attempt,
    'token', token,
    'created', created_text,
    'tasks', table.concat(entries, ' '))
  if attempt == 1 then
    redis.call('PEXPIRE', idempotency_key, retention)
  end
end

return {'admitted', attempt, created, earlier_tasks}
