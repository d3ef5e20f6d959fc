-- The start of the scripts by which the leader changes a schedule entry. It binds their keys and arguments, and returns
-- -1 if the caller is no longer the leader. `RedisBeatStore` describes the keys.

local leader_key = KEYS[1]
local last_runs_key = KEYS[2]
local pending_key = KEYS[3]
local begun_key = KEYS[4]
local history_key = KEYS[5]
local import_mark_key = KEYS[6]
local leader = ARGV[1]
local entry = ARGV[2]
-- In microseconds since 1970.
local time = ARGV[3]
local fingerprint = ARGV[4]
-- The mark of imports that the caller has read, or nil if imports do not matter.
local import_mark = ARGV[5]

if redis.call('GET', leader_key) ~= leader then
  return -1
end

local function has_new_import()
  return import_mark and import_mark ~= (redis.call('GET', import_mark_key) or '')
end
