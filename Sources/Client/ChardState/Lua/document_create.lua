-- Creates a document, unless it exists. The same writer's second attempt succeeds without writing again.
--
-- Returns a status and the document's version.

local document_key = KEYS[1]
-- The stored value without its version.
local tail = ARGV[1]
-- In milliseconds, or `0` for none.
local time_to_live = ARGV[2]
local writer = ARGV[3]
local origin = ARGV[4]

-- include: document_header
-- include: state_announcement
-- include: state_replies
-- include: state_versions

local version = first_version()
local text = version_text(version)
local is_created
if time_to_live == '0' then
  is_created = redis.call('SET', document_key, text .. tail, 'NX')
else
  is_created = redis.call('SET', document_key, text .. tail, 'NX', 'PX', time_to_live)
end

if is_created then
  announce(document_key, 'created', text, origin)
  return {DONE, version}
end

local stored_version, stored_writer = read_header(document_key)
if not stored_version and redis.call('EXISTS', document_key) == 1 then
  return {WRONG_DATA, 0}
end
return {stored_writer == writer and DONE or CONFLICT, tonumber(stored_version)}
