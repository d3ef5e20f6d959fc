#!lua flags=allow-oom,allow-cross-slot-keys
-- Runs commands that a full server has rejected, atomically. `FullServer.swift` explains when and why.
--
-- Returns the reply of a single command, or the list of the replies of several.

-- The keys only choose a cluster's node, because each command has its own.
local uses_reserve = ARGV[1] == '1'
-- Holds the memory that was in use when the server became full. Empty in a cluster, where it would be on another node.
local baseline_key = ARGV[2]
-- The remaining arguments are the commands: for each, the number of its words and then the words. In `EVAL`, a position
-- in `scripts` stands for the source.
local first_command = 3

-- The caller replaces the name with functions that take a script's keys and arguments.
local scripts = {SCRIPT_FUNCTIONS}

local BASELINE_SECONDS = 3600
local RESERVE_SHARE = 0.1
local MIN_RESERVE_BYTES = 4194304

local function slice(list, first, last)
  local part = {}
  for i = first, last do
    part[#part + 1] = list[i]
  end
  return part
end

local function remembered_baseline(used_bytes)
  if baseline_key == '' then
    return 0
  end
  if redis.call('EXPIRE', baseline_key, BASELINE_SECONDS) == 1 then
    return tonumber(redis.call('GET', baseline_key))
  end

  -- The server already counts this call's arguments. A large one must not raise its own limit.
  local baseline = used_bytes
  for _, argument in ipairs(ARGV) do
    baseline = baseline - #argument
  end
  redis.call('SET', baseline_key, string.format('%.0f', baseline), 'EX', BASELINE_SECONDS)
  return baseline
end

-- A server that evicts is full only when no expiring key is left, so it would evict the next one at once.
local function evicts(info)
  return info ~= nil and not string.find(info, 'maxmemory_policy:noeviction', 1, true)
end

local function has_reserve(info)
  local function bytes(field)
    return tonumber(string.match(info, '\n' .. field .. ':(%d+)') or 0)
  end

  local used_bytes = bytes('used_memory') - bytes('mem_not_counted_for_evict')
  local baseline = math.max(bytes('maxmemory'), evicts(info) and 0 or remembered_baseline(used_bytes))
  return used_bytes <= baseline + math.max(RESERVE_SHARE * baseline, MIN_RESERVE_BYTES)
end

local function may_pass()
  local reply = redis.pcall('INFO', 'memory')
  local info = type(reply) == 'string' and reply or nil
  if uses_reserve then
    return info ~= nil and has_reserve(info)
  end
  -- A limit or a claim that was evicted would let two tasks run.
  return not evicts(info)
end

local function run(words)
  if words[1] ~= 'EVAL' then
    return redis.call(unpack(words))
  end
  local last_key = 3 + words[3]
  return scripts[tonumber(words[2])](slice(words, 4, last_key), slice(words, last_key + 1, #words))
end

if not may_pass() then
  return redis.error_reply("OOM command not allowed when used memory > 'maxmemory'.")
end

local replies = {}
local position = first_command
while position <= #ARGV do
  local last_word = position + ARGV[position]
  -- A nil would end the list.
  replies[#replies + 1] = run(slice(ARGV, position + 1, last_word)) or false
  position = last_word + 1
end
if #replies == 1 then
  return replies[1]
end
return replies
