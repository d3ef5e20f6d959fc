-- Replaces a claim when its task starts, and watches the run as `run_watch.lua` does. Returns 1, or the fields of the
-- stored claim if that is not the expected one.

-- `claim_swapping.lua` binds the other keys and arguments.
local watched_key = KEYS[5]
-- An empty string if the run is not to be watched.
local run = ARGV[11]
local lease_milliseconds = ARGV[12]

-- include: claim_swapping

local WEEK_MILLISECONDS = '604800000'

if not swap_claim() then
  return claim_reply()
end

if run ~= '' then
  redis.call('ZADD', watched_key, string.format('%d', now + lease_milliseconds), run)
  redis.call('PEXPIRE', watched_key, WEEK_MILLISECONDS)
end
return 1
