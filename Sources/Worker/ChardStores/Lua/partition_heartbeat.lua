-- Records a worker's heartbeat.
--
-- Returns a mark of the table, the time in microseconds, and the table as `partition_read.lua` returns it. That list is
-- empty if the table has not changed since the heartbeat that returned `previous_mark`.

-- include: partition_keys
local worker = ARGV[1]
local lifetime_milliseconds = ARGV[2]
local served_partitions = ARGV[3]
local previous_mark = ARGV[4]

-- include: clock
-- include: partition_view

local DAY_SECONDS = 86400

-- The mark has the counts of members, because a worker that joins or dies does not change the version. It also has the
-- worker's last heartbeat: if Redis has lost that, the same version may stand for other owners.
local function read_mark()
  local parts = {
    redis.call('GET', version_key) or '0',
    redis.call('HLEN', owners_key),
    redis.call('ZCARD', members_key),
    redis.call('ZCOUNT', members_key, now, '+inf'),
    redis.call('ZSCORE', members_key, worker) or '',
  }
  return table.concat(parts, ' ')
end

local has_changed = read_mark() ~= previous_mark
redis.call('ZADD', members_key, now + lifetime_milliseconds, worker)
redis.call('HSET', serving_key, worker, served_partitions)
for _, key in ipairs(KEYS) do
  redis.call('EXPIRE', key, DAY_SECONDS)
end
return {read_mark(), now_microseconds, has_changed and read_view() or {}}
