-- Deletes a document or a model's weights. Returns a status and the stored version.

local document_key = KEYS[1]
-- A version, or `any`, which also deletes a value that is not a document.
local expected_version = ARGV[1]
local origin = ARGV[2]

-- include: state_announcement
-- include: state_replies

-- The header of weights is padded with spaces.
local stored_version = string.match(redis.call('GETRANGE', document_key, 0, 63), '^(%d+) %l+ %x+ *\n')
if not stored_version and redis.call('EXISTS', document_key) == 0 then
  return {MISSING, 0}
end
if expected_version ~= 'any' then
  if not stored_version then
    return {WRONG_DATA, 0}
  end
  if stored_version ~= expected_version then
    return {CONFLICT, tonumber(stored_version)}
  end
end

local deleted_version = stored_version or '0'
redis.call('UNLINK', document_key)
announce(document_key, 'deleted', deleted_version, origin)
return {DONE, tonumber(deleted_version)}
