-- Stores a version of a document.

-- include: state_announcement
-- include: state_replies
-- include: state_versions

-- `tail` is the stored value without its version. `time_to_live` is in milliseconds, `0` for none, or `keep`. Returns
-- the script's reply.
local function write_document(document_key, version, tail, time_to_live, change, origin)
  local text = version_text(version)
  if time_to_live == 'keep' then
    redis.call('SET', document_key, text .. tail, 'KEEPTTL')
  elseif time_to_live == '0' then
    redis.call('SET', document_key, text .. tail)
  else
    redis.call('SET', document_key, text .. tail, 'PX', time_to_live)
  end

  announce(document_key, change, text, origin)
  return {DONE, version}
end
