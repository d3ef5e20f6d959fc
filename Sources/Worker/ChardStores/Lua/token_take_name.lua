-- Takes the name that was assigned to a message, if its record is old enough. The record is `TIME NAME`.
--
-- Returns the name, an empty string if the record is too recent, or nil if there is none.

local name_key = KEYS[1]
local newest_time_to_take = tonumber(ARGV[1])

local time, name = string.match(redis.call('GET', name_key) or '', '^(%d+) (.+)$')
if not name then
  return false
end
if tonumber(time) > newest_time_to_take then
  return ''
end

redis.call('DEL', name_key)
return name
