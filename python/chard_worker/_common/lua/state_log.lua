-- The write log of a document, by which a task that runs again recognizes the writes that it has made.
--
-- The log is a list: first the highest fence that has written, then the newest writes. An entry is a write's ID and a
-- letter: `f` if a message's first delivery made it, `r` if a redelivery did. A creation has a second entry with `c`,
-- and a deletion or expiry that found the document missing has one with `m`.
--
-- `delivery` is `repeat` for a redelivery, `resent` for a first delivery that sends a write again after a lost reply,
-- and otherwise `first`. A first delivery ignores `f` entries, because they are from another message with the same task
-- ID.
--
-- When a message has finished and cannot come again, its entries get the letter `d`. They then count only for a `stale`
-- run, whose message has gone to another worker meanwhile, and not for an identical message that is sent later.

-- Returns the write's position in the log, or false if it is not applied.
local function find_write(log_key, write_id, delivery)
  local position = redis.call('LPOS', log_key, write_id .. 'r')
  if not position and delivery ~= 'first' then
    position = redis.call('LPOS', log_key, write_id .. 'f')
  end
  if not position and delivery == 'stale' then
    position = redis.call('LPOS', log_key, write_id .. 'd')
  end
  return position
end
