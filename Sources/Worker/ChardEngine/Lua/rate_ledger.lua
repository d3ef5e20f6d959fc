-- Reads the ledger of a task's rate limit. It binds the key and the argument that the scripts of a rate have in common.
--
-- The ledger holds the time of the next token and the interval between tokens. Times are in microseconds.

local ledger_key = KEYS[1]
local interval_text = ARGV[1]

local interval = tonumber(interval_text)
local server_time = redis.call('TIME')
local now = server_time[1] * 1000000 + server_time[2]

-- A changed interval starts again.
local stored_time, stored_interval = string.match(redis.call('GET', ledger_key) or '', '^(%S+) (%S+)$')
local next_token_time = stored_interval == interval_text and tonumber(stored_time) or 0

-- The ledger expires a second after that time.
local function set_next_token_time(time)
  local lifetime_milliseconds = math.max(0, math.ceil((time - now) / 1000)) + 1000
  local ledger = string.format('%.2f ', time) .. interval_text
  redis.call('SET', ledger_key, ledger, 'PX', string.format('%d', lifetime_milliseconds))
end
