-- The server's clock, which a script reads at most once, and only if it needs the time.

local cached_time

-- Returns the time since 1970 in `seconds` and in `milliseconds`. `fraction` is the microseconds within the second.
local function server_time()
  if not cached_time then
    local time = call('TIME')
    cached_time = {
      seconds = time[1],
      fraction = time[2],
      milliseconds = time[1] * 1000 + math.floor(time[2] / 1000),
    }
  end
  return cached_time
end
