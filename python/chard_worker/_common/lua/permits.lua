-- Returns 0 if the user may not run a command, and otherwise 1. Before Redis 7 it always returns 1.

-- The arguments are the command with its own arguments. They are not keys, because Redis would reject the script for a
-- forbidden key.
local command = ARGV

if redis.acl_check_cmd and not redis.acl_check_cmd(unpack(command)) then
  return 0
end
return 1
