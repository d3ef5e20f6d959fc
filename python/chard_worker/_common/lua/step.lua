-- Finds and reads a step of `once`. It binds the keys and the first argument, which the scripts of a step have in
-- common.
--
-- A step is a hash. `token` identifies the run that does it, `until` is when that run counts as dead (milliseconds
-- since 1970), and `answer` is set when the step is done. The other fields describe it to operators.

local own_key = KEYS[1]
-- For a step with an owner: the key that it had in format 3, which knew no owners.
local ownerless_key = KEYS[2]
-- If the owner is inherited: the key that the task had without the inherited headers.
local former_key = KEYS[3]
local token = ARGV[1]

-- A step without `format` is from an earlier release. It may belong to any owner, so it counts for all of them.
--
-- A task whose whole owner is inherited used to have none, so it still shares steps with the tasks that have none. It
-- stores a step under their key, and `heir` then says which owner also uses it. Other owners keep to their own keys.
local function find_step_key()
  if not ownerless_key or redis.call('EXISTS', own_key) ~= 0 then
    return own_key
  end

  local format, heir = unpack(redis.call('HMGET', ownerless_key, 'format', 'heir'))
  if heir == own_key or (not format and redis.call('EXISTS', ownerless_key) == 1) then
    return ownerless_key
  end
  if former_key == ownerless_key then
    return heir and own_key or ownerless_key
  end
  if former_key and redis.call('EXISTS', former_key) == 1 then
    return former_key
  end
  return own_key
end

local step_key = find_step_key()
local fields = redis.call('HMGET', step_key, 'token', 'answer', 'until', 'reason', 'lifetime')
local step = {
  token = fields[1],
  answer = fields[2],
  alive_until = fields[3],
  -- Why the step is in doubt, if its run has reported that.
  reason = fields[4],
  lifetime = fields[5],
}

-- Whether this run has begun the step, and the step is not done.
local is_open = step.token == token and not step.answer
