-- Deletes a document at most once. Returns a status and a version, as `state_commit.lua` describes.

-- `state_commit.lua` binds the keys and the arguments.

-- include: state_announcement
-- include: state_commit
-- include: state_versions

local reply = reply_to_repeat(true)
if reply then
  return reply
end
-- Without an expected version, it also deletes a value that is not a document.
if exists and not stored_version and expected ~= 'any' then
  return {WRONG_DATA, 0}
end
if has_conflict() then
  return {CONFLICT, version}
end

if not exists then
  log_write(true)
  return {MISSING, 0}
end

announce(document_key, 'deleted', version_text(version), origin)
log_write(false)
redis.call('UNLINK', document_key)
return {DONE, version}
