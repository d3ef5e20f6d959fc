-- Deletes the record of the name that was assigned to a message, unless it has another name by now. Returns 1.

local name_key = KEYS[1]
local name = ARGV[1]

local assigned_name = string.match(redis.call('GET', name_key) or '', ' (.+)$')
if assigned_name == name then
  redis.call('DEL', name_key)
end
return 1
