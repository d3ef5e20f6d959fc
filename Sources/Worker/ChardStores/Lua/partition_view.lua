-- Reads the whole partition table.

-- include: clock
-- include: partition_keys

local now_microseconds = server_time[1] * 1000000 + server_time[2]

local function read_view()
  return {
    redis.call('ZRANGEBYSCORE', members_key, now, '+inf'),
    redis.call('HGETALL', owners_key),
    redis.call('HGETALL', serving_key),
    tonumber(redis.call('GET', version_key) or '0'),
    now_microseconds,
  }
end
