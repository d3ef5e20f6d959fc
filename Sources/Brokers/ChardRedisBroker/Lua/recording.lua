-- Keeps the messages of tasks that are acknowledged before they start. `RedisRunRecords` describes the keys.

-- include: server_time

-- The arguments from `first` to `last` are the holder, its lease in milliseconds, the number of new records, the receipt
-- and the name of each, and the names of the records to delete.
local function update_run_records(first, last)
  local holders_key = own_prefix .. 'runs'
  local holder = ARGV[first]
  local lease_milliseconds = ARGV[first + 1]
  local first_new = first + 3
  local first_ended = first_new + 2 * ARGV[first + 2]
  local records_key = holders_key .. ':' .. holder

  for i = first_new, first_ended - 1, 2 do
    -- A call that is repeated after a lost reply no longer finds the message.
    local record = call('HGET', unacked_key, ARGV[i])
    if record then
      call('HSET', records_key, ARGV[i + 1], record)
    end
  end
  if first_ended > first_new then
    call('ZADD', holders_key, integer_text(server_time().milliseconds + lease_milliseconds), holder)
  end

  for i = first_ended, last do
    call('HDEL', records_key, ARGV[i])
  end
end
