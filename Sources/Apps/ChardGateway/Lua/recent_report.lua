-- Defines `recent_report`, which returns the report in a replica's entry, or nil if the entry is stale or damaged.
-- An entry is `TIME REPORT`. Times are in seconds since 1970.
local function recent_report(entry, now_seconds)
  local max_age_seconds = 20
  local reported_at, report = string.match(entry, '^(%d+) (.*)$')
  if reported_at and now_seconds - reported_at <= max_age_seconds then
    return report
  end
end
