-- Reads the claim on a unique task's key. It binds the first two keys, which the scripts of a claim have in common.

local claim_key = KEYS[1]
-- In format 2, a claim was a string with the ID of its task.
local legacy_claim_key = KEYS[2]

-- include: clock

local claim_fields = redis.call('HMGET', claim_key, 'id', 'token', 'state', 'queue', 'delay', 'silent', 'since', 'at')

-- The positions of some fields. `since` is when the holder got the claim, and `at` is when it last changed it.
local ID = 1
local TOKEN = 2
local STATE = 3
local SINCE = 7
local AT = 8

local held_since = claim_fields[SINCE]
if not claim_fields[ID] then
  local task_id = redis.call('GET', legacy_claim_key)
  claim_fields = task_id and {task_id, task_id, 'legacy', '', '0', '0', '0', '0'} or {}
end

-- Returns the fields with ages in milliseconds in place of their times. The list is empty if there is no claim.
local function claim_reply()
  if held_since then
    local exact_now = server_time[1] * 1000 + server_time[2] / 1000
    claim_fields[SINCE] = tostring(exact_now - claim_fields[SINCE])
    claim_fields[AT] = tostring(exact_now - claim_fields[AT])
  end
  return claim_fields
end
