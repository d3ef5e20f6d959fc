-- Undoes `admit_tasks`, whether or not that script has run yet. `TaskLedger` describes the keys.
-- Returns 0 if the request does not hold its idempotency key, and otherwise 1.

-- include: refund_usage

local index_key = KEYS[1]
local prefix = ARGV[1]
-- Empty if the client has no limits.
local limits = ARGV[2]
-- Empty if the request has no idempotency key.
local key_hash = ARGV[3]
local nothing_was_published = ARGV[4] == '1'
local request_ids = {}
for position = 5, #ARGV do
  request_ids[#request_ids + 1] = ARGV[position]
end

-- include: clock

local void_lifetime_seconds = 900
local token = request_ids[1]

redis.call('SET', prefix .. 'void:' .. token, 1, 'EX', void_lifetime_seconds)

-- With an idempotency key, the recorded IDs are those of the first attempt.
local ids = request_ids
if key_hash ~= '' then
  local idempotency_key = prefix .. 'key:' .. key_hash
  local state, holder, stored_tasks, attempt =
    unpack(redis.call('HMGET', idempotency_key, 'state', 'token', 'tasks', 'attempt'))
  if state ~= 'sending' or holder ~= token then
    return 0
  end

  if nothing_was_published and attempt == '1' then
    redis.call('DEL', idempotency_key)
  else
    redis.call('HSET', idempotency_key, 'state', 'failed')
  end

  ids = {}
  for id in string.gmatch(stored_tasks, '([^ :]+):[^ ]*') do
    ids[#ids + 1] = id
  end
end

local removed = {}
for _, id in ipairs(ids) do
  local record_key = prefix .. 'task:' .. id
  local record = redis.call('GET', record_key)
  if record then
    -- A record and its member of the index both start with 13 digits and a space.
    local created_and_space = string.sub(record, 1, 14)
    removed[#removed + 1] = {id = id}
    redis.call('DEL', record_key)
    redis.call('ZREM', index_key, created_and_space .. id)
  end
end

if limits ~= '' then
  refund_usage(prefix, now, removed)
end
return 1
