-- Returns 0 if a value has the mark of another app, and otherwise 1. `RedisNamespace` describes the marks.

local key = KEYS[1]
local own_mark = ARGV[1]

local MARK_PATTERN = 'c4a2d5e5%x%x%x%x%x%x%x%x'

local value_type = redis.call('TYPE', key)['ok']
local marked_text = ''
if value_type == 'string' then
  marked_text = redis.call('GETRANGE', key, 0, 63)
elseif value_type == 'hash' then
  marked_text = table.concat(redis.call('HKEYS', key), ' ')
end

for mark in string.gmatch(marked_text, MARK_PATTERN) do
  if mark ~= own_mark then
    return 0
  end
end
return 1
