-- Returns the health reports of the replicas that are running.

-- include: recent_report

local replicas_key = KEYS[1]

local now_seconds = tonumber(redis.call('TIME')[1])
local ids_and_entries = redis.call('HGETALL', replicas_key)

local reports = {}
for position = 1, #ids_and_entries, 2 do
  local report = recent_report(ids_and_entries[position + 1], now_seconds)
  if report then
    reports[#reports + 1] = report
  end
end
return reports
