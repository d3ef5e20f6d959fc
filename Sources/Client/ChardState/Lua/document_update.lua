-- Replaces a document if it has the expected version. Returns a status and the document's version.

local document_key = KEYS[1]
local tail = ARGV[1]
local time_to_live = ARGV[2]
local expected_version = ARGV[3]
local origin = ARGV[4]

-- include: document_header
-- include: document_writing
-- include: state_replies

local stored_version = read_header(document_key)
if not stored_version then
  return {redis.call('EXISTS', document_key) == 1 and WRONG_DATA or MISSING, 0}
end
if stored_version ~= expected_version then
  return {CONFLICT, tonumber(stored_version)}
end
return write_document(document_key, stored_version + 1, tail, time_to_live, 'updated', origin)
