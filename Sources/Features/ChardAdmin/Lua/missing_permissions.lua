-- Returns the permissions that a worker needs and this user lacks, such as `keys chard-*`. It changes nothing. Before
-- Redis 7 the list is always empty.

-- The prefixes of a worker's keys. They are arguments, because Redis would reject the script for a forbidden key.
local prefixes = ARGV
-- Results are also published, on channels with the names of their keys.
local result_prefix = ARGV[1]

local missing = {}
if not redis.acl_check_cmd then
  return missing
end

local function check(permission, ...)
  if not redis.acl_check_cmd(...) then
    missing[#missing + 1] = permission
  end
end

local sample_key = result_prefix .. 'check'
for _, prefix in ipairs(prefixes) do
  check('keys ' .. prefix .. '*', 'SET', prefix .. 'check', '1')
end
check('channels ' .. result_prefix .. '*', 'PUBLISH', sample_key, '1')

-- Redis denies every command on a forbidden key, so the commands cannot be checked then.
if #missing > 0 then
  return missing
end

local commands = {
  {'GET', sample_key},
  {'DEL', sample_key},
  {'EXPIRE', sample_key, '1'},
  {'INCR', sample_key},
  {'HSET', sample_key, 'a', '1'},
  {'HGETALL', sample_key},
  {'ZADD', sample_key, '1', 'a'},
  {'ZRANGE', sample_key, '0', '1'},
  {'SUBSCRIBE', sample_key},
  {'SCRIPT', 'LOAD', 'return 1'},
}
for _, command in ipairs(commands) do
  check('command ' .. command[1], unpack(command))
end
return missing
