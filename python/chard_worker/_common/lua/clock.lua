-- Reads the server's clock, so that no worker's clock matters. `now` is in milliseconds since 1970, and `server_time`
-- is the seconds and the microseconds within the second.

local server_time = redis.call('TIME')
local now = server_time[1] * 1000 + math.floor(server_time[2] / 1000)
