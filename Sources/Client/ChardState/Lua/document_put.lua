-- Creates or replaces a document. Returns a status and the new version.

local document_key = KEYS[1]
local tail = ARGV[1]
local time_to_live = ARGV[2]
local origin = ARGV[3]

-- include: document_header
-- include: document_writing
-- include: state_replies
-- include: state_versions

local stored_version = read_header(document_key)
if stored_version then
  return write_document(document_key, stored_version + 1, tail, time_to_live, 'updated', origin)
end
if redis.call('EXISTS', document_key) == 1 then
  return {WRONG_DATA, 0}
end
return write_document(document_key, first_version(), tail, time_to_live, 'created', origin)
