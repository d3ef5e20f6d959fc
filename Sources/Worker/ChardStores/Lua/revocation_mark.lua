-- Stores and publishes the state REVOKED for the tasks that have neither begun nor ended. Returns their number.

local result_keys = KEYS
-- `0` for no expiry.
local lifetime_seconds = ARGV[1]
-- The arguments between these two are a document for each key.
local even_if_started = ARGV[#ARGV] == '1'

local IS_WAITING = {PENDING = true, RECEIVED = true, RETRY = true, REJECTED = true}
local IS_FINAL = {SUCCESS = true, FAILURE = true, REVOKED = true}

local function decode_status(stored)
  return cjson.decode(stored)['status']
end

-- Returns nil for a state that cannot be read here, such as a compressed one. That may be final.
local function read_status(result_key)
  local stored = redis.call('GET', result_key)
  if not stored then
    return 'PENDING'
  end

  local status = string.match(stored, '^{"status": "([^"]+)"')
  if status then
    return status
  end

  local is_json, decoded_status = pcall(decode_status, stored)
  return is_json and decoded_status or nil
end

local count = 0
for i, result_key in ipairs(result_keys) do
  local document = ARGV[i + 1]
  local status = read_status(result_key)
  if IS_WAITING[status] or (even_if_started and status and not IS_FINAL[status]) then
    if tonumber(lifetime_seconds) > 0 then
      redis.call('SETEX', result_key, lifetime_seconds, document)
    else
      redis.call('SET', result_key, document)
    end
    redis.call('PUBLISH', result_key, document)
    count = count + 1
  end
end
return count
