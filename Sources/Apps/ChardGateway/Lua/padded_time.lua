-- Defines `padded_time`, which writes milliseconds since 1970 with 13 digits, so that times sort as strings.
local function padded_time(milliseconds)
  return string.format('%013d', milliseconds)
end
