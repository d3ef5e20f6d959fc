-- Adds tasks to a client's set of unfinished tasks, each with the time of its first check. Returns nothing.
-- Times are in milliseconds.
local unfinished_key = KEYS[1]
local interval = ARGV[1]
local tasks = {}
for position = 2, #ARGV, 3 do
  tasks[#tasks + 1] = {
    id = ARGV[position],
    delay = ARGV[position + 1],
    lifetime = ARGV[position + 2],
  }
end

local current_second = redis.call('TIME')[1] * 1000
for _, task in ipairs(tasks) do
  local first_check = current_second + interval + task.delay
  redis.call('ZADD', unfinished_key, 'NX', string.format('%d', first_check), task.id)
  if redis.call('PTTL', unfinished_key) < tonumber(task.lifetime) then
    redis.call('PEXPIRE', unfinished_key, task.lifetime)
  end
end
