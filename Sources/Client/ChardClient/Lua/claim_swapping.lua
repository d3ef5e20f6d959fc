-- Replaces a claim. It binds the keys and arguments that the scripts which do so have in common.

-- `claim.lua` binds the first two keys. The index lists the claims by the time until which each is listed.
local index_key = KEYS[3]
-- The end mark of the new claim's task. See `follower_add.lua`.
local end_mark_key = KEYS[4]
-- The token and the state of the expected claim, joined. An empty string expects no claim.
local expected = ARGV[1]
local task_id = ARGV[2]
local token = ARGV[3]
local state = ARGV[4]
local queue = ARGV[5]
local delay = ARGV[6]
local silent = ARGV[7]
local lifetime_milliseconds = ARGV[8]
-- `0` removes the claim from the index.
local listed_milliseconds = ARGV[9]
local unique_key = ARGV[10]

-- include: claim

-- Returns false and changes nothing if the stored claim is not the expected one.
local function swap_claim()
  local actual = claim_fields[ID] and claim_fields[TOKEN] .. claim_fields[STATE] or ''
  if actual ~= expected then
    return false
  end

  local exact_now = string.format('%d.%03d', now, server_time[2] % 1000)
  local since = claim_fields[TOKEN] == token and held_since or exact_now
  redis.call('HSET', claim_key,
    'id', task_id,
    'token', token,
    'state', state,
    'queue', queue,
    'delay', delay,
    'silent', silent,
    'since', since,
    'at', exact_now)
  redis.call('PEXPIRE', claim_key, lifetime_milliseconds)

  if claim_fields[STATE] == 'legacy' then
    redis.call('DEL', legacy_claim_key)
  end
  if state == 'running' or state == 'waiting' then
    redis.call('DEL', end_mark_key)
  end

  if listed_milliseconds == '0' then
    redis.call('ZREM', index_key, unique_key)
  else
    redis.call('ZADD', index_key, string.format('%d', now + listed_milliseconds), unique_key)
    redis.call('ZREMRANGEBYSCORE', index_key, '-inf', string.format('%d', now))
  end
  return true
end
