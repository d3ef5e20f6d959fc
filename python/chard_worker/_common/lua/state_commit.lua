-- The first half of the scripts that change a document at most once. It binds their common keys and arguments, reads
-- the document and its log, and ends the script if the fence is stale.
--
-- Besides the statuses of `state_replies.lua`, those scripts return `APPLIED_BEFORE` with the version, or `STALE` with
-- the highest fence.

local document_key = KEYS[1]
-- Nil for a client, whose writes are not logged.
local log_key = KEYS[2]
-- In milliseconds, or `0` for none.
local time_to_live = ARGV[1]
-- A version, `any`, or `none` if the document must not exist.
local expected = ARGV[2]
local write_id = ARGV[3]
local delivery = ARGV[4]
-- `0` for none.
local fence = ARGV[5]
-- The ID that earlier releases gave this write, or an empty string.
local former_write_id = ARGV[6]
local origin = ARGV[7]

-- include: state_log
-- include: state_replies

local APPLIED_BEFORE = 2
local STALE = 3

local highest_fence = log_key and redis.call('LINDEX', log_key, 0)
if fence == '0' then
  fence = highest_fence or '0'
elseif highest_fence and tonumber(fence) < tonumber(highest_fence) then
  return {STALE, tonumber(highest_fence)}
end

-- `stored_version` is nil if the key is missing or holds something other than a document.
local stored_version = string.match(redis.call('GETRANGE', document_key, 0, 63), '^(%d+) %l+ %x+\n')
local exists = stored_version or redis.call('EXISTS', document_key) == 1
local version = tonumber(stored_version or '0')

if highest_fence and former_write_id ~= '' and find_write(log_key, former_write_id, delivery) then
  write_id = former_write_id
end

-- Returns the reply to a write that the log already has, and otherwise nil.
local function reply_to_repeat(needs_document)
  if not highest_fence or not find_write(log_key, write_id, delivery) then
    return nil
  end
  if expected == 'none' and not redis.call('LPOS', log_key, write_id .. 'c') then
    return {CONFLICT, version}
  end
  if needs_document and redis.call('LPOS', log_key, write_id .. 'm') then
    return {MISSING, 0}
  end
  return {APPLIED_BEFORE, version}
end

-- Whether the document exists, and is not the expected one.
local function has_conflict()
  return exists and expected ~= 'any' and stored_version ~= expected
end

-- The log outlives the document by a day, so that a redelivery cannot restore a deleted document.
local function log_write(found_document_missing)
  local LOGGED_WRITES = 1000
  local DAY = 86400000
  if not log_key then
    return
  end

  if highest_fence then
    redis.call('LPOP', log_key)
  end
  if expected == 'none' then
    redis.call('LPUSH', log_key, write_id .. 'c')
  end
  if found_document_missing then
    redis.call('LPUSH', log_key, write_id .. 'm')
  end
  redis.call('LPUSH', log_key, write_id .. (delivery == 'repeat' and 'r' or 'f'), fence)
  redis.call('LTRIM', log_key, 0, LOGGED_WRITES)

  local log_lifetime = time_to_live == '0' and 7 * DAY or time_to_live + DAY
  redis.call('PEXPIRE', log_key, string.format('%.0f', log_lifetime))
end
