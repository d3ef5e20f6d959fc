-- The lists that hold a queue's messages.

-- Returns the keys of the lists, in the order in which they are served.
local function lists_of(queue)
  local lists = {}
  for i, suffix in ipairs(priority_suffixes) do
    lists[i] = key_prefix .. queue .. suffix
  end
  return lists
end

local function total_length(lists)
  local total = 0
  for _, list in ipairs(lists) do
    total = total + call('LLEN', list)
  end
  return total
end
