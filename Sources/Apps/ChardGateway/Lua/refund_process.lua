-- Refunds the quota of a durable process that was not started. Returns nothing.

-- include: refund_usage

local prefix = KEYS[1]

-- include: clock

local process = {}
refund_usage(prefix, now, {process})
