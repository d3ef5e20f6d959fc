-- Lists a dropped duplicate as a follower of the task whose result it gets, unless that task has an end mark.
--
-- An *end mark* is `1 TIME` after a success, `0 TIME` after another end, and `> ID` for a task that follows another.
-- Returns an empty list if the follower was added. Otherwise it returns the mark's first word, and its age or its ID.

local followers_key = KEYS[1]
local end_mark_key = KEYS[2]
local follower_end_mark_key = KEYS[3]
local follower = ARGV[1]
local followers_milliseconds = ARGV[2]
local task_id = ARGV[3]
local end_mark_milliseconds = ARGV[4]

-- include: clock

local end_mark = redis.call('GET', end_mark_key)
if end_mark then
  local kind = string.sub(end_mark, 1, 1)
  local value = string.sub(end_mark, 3)
  if kind == '>' then
    return {kind, value}
  end
  return {kind, tostring(now - value)}
end

redis.call('SET', follower_end_mark_key, '> ' .. task_id, 'PX', end_mark_milliseconds)
redis.call('RPUSH', followers_key, follower)
redis.call('PEXPIRE', followers_key, followers_milliseconds)
return {}
