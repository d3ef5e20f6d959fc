-- Returns the version and the writer of a document as strings, or nil if the key is missing or holds something else.
local function read_header(document_key)
  return string.match(redis.call('GETRANGE', document_key, 0, 63), '^(%d+) %l+ (%x+)\n')
end
