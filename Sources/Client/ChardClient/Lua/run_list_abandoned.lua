-- Lists the records whose deadline has passed, and unlists the expired holders that have none.
--
-- Returns a list for each holder: the names of its records, and then its own name.

local holders_key = KEYS[1]
-- What precedes a holder's name in the key of its records.
local records_prefix = ARGV[1]

-- include: clock

local lists = {}
for _, holder in ipairs(redis.call('ZRANGEBYSCORE', holders_key, '-inf', string.format('%d', now))) do
  local names = redis.call('HKEYS', records_prefix .. holder)
  if #names == 0 then
    redis.call('ZREM', holders_key, holder)
  else
    names[#names + 1] = holder
    lists[#lists + 1] = names
  end
end
return lists
