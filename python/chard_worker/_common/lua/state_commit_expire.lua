-- Sets a document's time to live at most once. Returns a status and a version, as `state_commit.lua` describes.

-- `state_commit.lua` binds the keys and the arguments.

-- include: state_announcement
-- include: state_commit
-- include: state_versions

local reply = reply_to_repeat(true)
if reply then
  return reply
end
if exists and not stored_version then
  return {WRONG_DATA, 0}
end
if has_conflict() then
  return {CONFLICT, version}
end

if not exists then
  log_write(true)
  return {MISSING, 0}
end

announce(document_key, 'expiry', version_text(version), origin)
log_write(false)
if time_to_live == '0' then
  redis.call('PERSIST', document_key)
else
  redis.call('PEXPIRE', document_key, time_to_live)
end
return {DONE, version}
