-- Makes a key last for at least this many milliseconds.
local function keep_for(key, milliseconds)
  if redis.call('PTTL', key) < milliseconds then
    redis.call('PEXPIRE', key, string.format('%d', milliseconds))
  end
end
