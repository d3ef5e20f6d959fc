-- Defines `now`, which is Redis' time in milliseconds since 1970. All replicas therefore use the same clock.
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
