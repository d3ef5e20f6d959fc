-- What scripts can learn from a task's stored state, which is false if there is none.

-- No script can read what a Python worker has compressed. It returns nil then, and `StoredPayload` decompresses the
-- state.
local function is_compressed(stored)
  return stored and string.byte(stored) == 0
end

local function is_success(stored)
  return stored and string.sub(stored, 1, 20) == '{"status": "SUCCESS"'
end
