-- The rule of `MessageToken.claiming(from:)`. It binds the keys and arguments that the scripts of a token have in
-- common, and ends the script with 0 if this copy of the message is a duplicate.
--
-- A claim is `r` for a repeat or else `f`, followed by its holder's copy. Claims are kept in two hashes.

local newer_claims_key = KEYS[1]
local older_claims_key = KEYS[2]
local message = ARGV[1]
-- `r` or `f`.
local token_kind = ARGV[2]
local copy = ARGV[3]
-- The name of the newer hash in format 5 if it differs, or an empty string. It is not a key, because the user may lack
-- permission for it.
local former_claims_name = ARGV[4]

local claim = redis.call('HGET', newer_claims_key, message) or redis.call('HGET', older_claims_key, message)
if not claim and former_claims_name ~= '' then
  local function read_former_claim(hash_name)
    if redis.acl_check_cmd and not redis.acl_check_cmd('HGET', hash_name, message) then
      return false
    end
    local reply = redis.pcall('HGET', hash_name, message)
    return type(reply) == 'string' and reply
  end

  claim = read_former_claim(former_claims_name) or read_former_claim(former_claims_name .. ':before')
end

-- The kind of the claim that this copy gets.
local kind = token_kind
if claim then
  if string.sub(claim, 1, 1) == 'r' then
    kind = 'r'
  end

  -- Once a repeat is involved, only the holder's copy and the copies made from it may run.
  local holder_path = string.sub(claim, 2) .. '.'
  if kind == 'r' and string.sub(copy .. '.', 1, #holder_path) ~= holder_path then
    return 0
  end
end
