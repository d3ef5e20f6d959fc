-- Sets a document's time to live for a client. Returns a status and the document's version.

local document_key = KEYS[1]
-- In milliseconds, or `0` for none.
local time_to_live = ARGV[1]
local origin = ARGV[2]

-- include: document_header
-- include: state_announcement
-- include: state_replies

local stored_version = read_header(document_key)
if not stored_version then
  return {redis.call('EXISTS', document_key) == 1 and WRONG_DATA or MISSING, 0}
end

announce(document_key, 'expiry', stored_version, origin)
if time_to_live == '0' then
  redis.call('PERSIST', document_key)
else
  redis.call('PEXPIRE', document_key, time_to_live)
end
return {DONE, tonumber(stored_version)}
