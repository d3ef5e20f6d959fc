-- Returns the message with `redelivered` added to its last `delivery_info`, or else to the message itself.
local function mark_redelivered(message)
  local brace_position
  local search_from = 1
  while true do
    local _, name_end = string.find(message, '"delivery_info"', search_from, true)
    if not name_end then
      break
    end
    local _, brace = string.find(message, '^%s*:%s*{', name_end + 1)
    brace_position = brace or brace_position
    search_from = name_end + 1
  end

  brace_position = brace_position or select(2, string.find(message, '^%s*{'))
  if not brace_position or string.find(message, '^"redelivered": true', brace_position + 1) then
    return message
  end

  local is_empty_object = string.find(message, '^%s*}', brace_position + 1)
  local field = is_empty_object and '"redelivered": true' or '"redelivered": true, '
  return string.sub(message, 1, brace_position) .. field .. string.sub(message, brace_position + 1)
end
