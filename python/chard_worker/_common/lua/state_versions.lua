-- The versions of documents and weights.

-- A first version is the time in microseconds. So a document that was deleted and created again never shows an earlier
-- version to a client that had read it before.
local function first_version()
  local time = redis.call('TIME')
  return time[1] * 1000000 + time[2]
end

local function version_text(version)
  return string.format('%.0f', version)
end
