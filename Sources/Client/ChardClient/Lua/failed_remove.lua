-- Removes the message of one failed task, or those of a tenant. Returns 1.

-- `failed_index.lua` binds the keys and the first argument. One of the other two is empty.
local id = ARGV[2]
local tenant = ARGV[3]

-- include: failed_index

if tenant == '' then
  remove_message(id)
  return 1
end

local entries = redis.call('HGETALL', entries_key)
for i = 1, #entries, 2 do
  if string.match(entries[i + 1], '^%d+ (.*)$') == tenant then
    remove_message(entries[i])
  end
end
return 1
