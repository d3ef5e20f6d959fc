-- Returns one page of the watched runs whose lease has expired.

local watched_key = KEYS[1]

-- include: clock

local PAGE_SIZE = 100

return redis.call('ZRANGEBYSCORE', watched_key, '-inf', now, 'LIMIT', 0, PAGE_SIZE)
