-- Returns the header of a model's weights, and their length with that header.

local weights_key = KEYS[1]

local HEADER_BYTES = 64

return {redis.call('GETRANGE', weights_key, 0, HEADER_BYTES - 1), redis.call('STRLEN', weights_key)}
