-- Replaces a model's weights with a finished upload. Returns a status and the new version. A repeated call returns the
-- version of the first.

local weights_key = KEYS[1]
local upload_key = KEYS[2]
local writer = ARGV[1]
-- In milliseconds, or `0` for none.
local time_to_live = ARGV[2]
local origin = ARGV[3]

-- include: state_announcement
-- include: state_replies
-- include: state_versions

-- The header is one line, padded with spaces.
local HEADER_BYTES = 64

local stored_header = redis.call('GETRANGE', weights_key, 0, HEADER_BYTES - 1)
local stored_version, stored_writer = string.match(stored_header, '^(%d+) plain (%x+) *\n')

-- An upload that has expired, was lost midway or is already published lacks its blank header.
if redis.call('GETRANGE', upload_key, 0, 0) ~= ' ' then
  redis.call('UNLINK', upload_key)
  if stored_writer == writer then
    return {DONE, tonumber(stored_version)}
  end
  return {MISSING, 0}
end
if not stored_version and redis.call('EXISTS', weights_key) == 1 then
  return {WRONG_DATA, 0}
end

local version = stored_version and stored_version + 1 or first_version()
announce(weights_key, stored_version and 'updated' or 'created', version_text(version), origin)

local header = version_text(version) .. ' plain ' .. writer
redis.call('SETRANGE', upload_key, 0, header .. string.rep(' ', HEADER_BYTES - 1 - #header) .. '\n')
redis.call('RENAME', upload_key, weights_key)
if time_to_live == '0' then
  redis.call('PERSIST', weights_key)
else
  redis.call('PEXPIRE', weights_key, time_to_live)
end
return {DONE, version}
