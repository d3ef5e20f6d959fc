-- Creates or replaces a document at most once. Returns a status and a version, as `state_commit.lua` describes.

-- `state_commit.lua` binds the keys and the other arguments. This is the stored value without its version.
local tail = ARGV[8]

-- include: state_announcement
-- include: state_commit
-- include: state_versions

local reply = reply_to_repeat(false)
if reply then
  return reply
end
if exists and not stored_version then
  return {WRONG_DATA, 0}
end
if not exists and expected ~= 'any' and expected ~= 'none' then
  return {MISSING, 0}
end
if has_conflict() then
  return {CONFLICT, version}
end

local new_version = exists and version + 1 or first_version()
local new_version_text = version_text(new_version)
announce(document_key, exists and 'updated' or 'created', new_version_text, origin)
log_write(false)

if time_to_live == '0' then
  redis.call('SET', document_key, new_version_text .. tail)
else
  redis.call('SET', document_key, new_version_text .. tail, 'PX', time_to_live)
end
return {DONE, new_version}
