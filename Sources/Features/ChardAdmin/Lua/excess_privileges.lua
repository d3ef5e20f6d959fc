-- Returns the administrative commands that this user may run, without running any. Returns nil before Redis 7.

-- A key that Chard never uses.
local foreign_key = ARGV[1]

local ADMINISTRATIVE_COMMANDS = {
  {'FLUSHALL'},
  {'FLUSHDB'},
  {'CONFIG', 'SET', 'a', 'b'},
  {'ACL', 'SETUSER', 'a'},
  {'SHUTDOWN'},
  {'REPLICAOF', 'no', 'one'},
  {'MODULE', 'LOAD', 'a'},
  {'MONITOR'},
}

if not redis.acl_check_cmd then
  return false
end

local allowed = {}
for _, command in ipairs(ADMINISTRATIVE_COMMANDS) do
  -- The check fails for a command that is renamed or disabled.
  local is_known, is_permitted = pcall(redis.acl_check_cmd, unpack(command))
  if is_known and is_permitted then
    allowed[#allowed + 1] = command[1]
  end
end

if redis.acl_check_cmd('SET', foreign_key, '1') then
  allowed[#allowed + 1] = 'SET on any key'
end
return allowed
