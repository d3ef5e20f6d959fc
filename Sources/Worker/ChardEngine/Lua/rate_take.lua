-- Takes a token of a task's rate limit. Returns 0, or the microseconds until there is a token.

-- `rate_ledger.lua` binds the key and the interval. A task that has waited makes up for a start this much too late.
local lateness = ARGV[2]

-- include: rate_ledger

-- A token may be taken this many microseconds early.
local TOLERANCE = 300

-- Workers of 0.3.0 and earlier have stored the end of their whole backlog.
if next_token_time > now + interval + TOLERANCE then
  set_next_token_time(now + interval)
  return math.ceil(interval)
end
if next_token_time > now + TOLERANCE then
  return next_token_time - now
end

set_next_token_time(math.max(next_token_time, now - lateness) + interval)
return 0
