-- Makes it safe to repeat a send or a move. Each message comes with a condition, which may be empty:
--
-- * `fNAME` and `rNAME` are the first and a repeated attempt under a `MessageToken`. The names are kept in two hashes.
--   After an hour or 50,000 names, the older hash is emptied and becomes the newer, which expires last.
-- * `mLEASE:SERIAL` replaces a held message, and needs that message to be still held.

-- include: acknowledging
-- include: full_server

local sent_a_key = own_prefix .. 'sent:a'
local sent_b_key = own_prefix .. 'sent:b'

-- Returns the lease and the receipt of the message that a move replaces.
local function parse_move(condition)
  return string.match(condition, '^m(%w+)'), 'chard:' .. string.sub(condition, 2)
end

-- Returns for each condition whether its message is to be added, or nil if the lease of a move has ended.
local function screen(conditions)
  local is_new = {}
  local names = {}
  local positions = {}
  for i, condition in ipairs(conditions) do
    is_new[i] = true
    if string.sub(condition, 1, 1) == 'm' then
      local lease_id, receipt = parse_move(condition)
      is_new[i] = call('HEXISTS', own_prefix .. 'held:' .. lease_id, receipt) == 1
      if not is_new[i] and not call('ZSCORE', leases_key, lease_id) then
        return nil
      end
    elseif condition ~= '' then
      names[#names + 1] = string.sub(condition, 2)
      positions[#positions + 1] = i
    end
  end
  if #names == 0 then
    return is_new
  end

  local kinds_in_a = call('HMGET', sent_a_key, unpack(names))
  local kinds_in_b = call('HMGET', sent_b_key, unpack(names))
  local kinds_in_batch = {}
  for i, position in ipairs(positions) do
    local name = names[i]
    local kind = string.sub(conditions[position], 1, 1)
    local stored_kind = kinds_in_b[i] == 'r' and 'r' or kinds_in_a[i] or kinds_in_b[i]
    local earlier_kind = kinds_in_batch[name] or stored_kind

    -- Two first attempts under one name are two messages.
    is_new[position] = not earlier_kind or (earlier_kind == 'f' and kind == 'f')
    kinds_in_batch[name] = is_new[position] and kind or 'r'
  end
  return is_new
end

-- Adds pairs of a name and its kind to the newer hash.
local function record_names(fields)
  local HOUR = 3600000
  local NAMES_PER_HASH = 50000

  allow_full_server()
  local newer_key = sent_a_key
  local older_key = sent_b_key
  local time_left = call('PTTL', sent_a_key)
  local time_left_of_b = call('PTTL', sent_b_key)
  if time_left_of_b > time_left then
    newer_key = sent_b_key
    older_key = sent_a_key
    time_left = time_left_of_b
  end

  local is_fresh = time_left < 0
  if not is_fresh and (time_left < HOUR or call('HLEN', newer_key) >= NAMES_PER_HASH) then
    call('UNLINK', older_key)
    newer_key = older_key
    is_fresh = true
  end

  call('HSET', newer_key, unpack(fields))
  if is_fresh then
    call('PEXPIRE', newer_key, integer_text(2 * HOUR))
  end
end

-- Records the conditions of the first `count` messages. Call it after those have been added or skipped.
local function record_conditions(conditions, is_new, count)
  local fields = {}
  local moved_receipts = {}
  for i = 1, count do
    local kind = string.sub(conditions[i], 1, 1)
    if kind == 'm' then
      local lease_id, receipt = parse_move(conditions[i])
      local held_key = own_prefix .. 'held:' .. lease_id
      moved_receipts[held_key] = moved_receipts[held_key] or {}
      table.insert(moved_receipts[held_key], receipt)
    elseif kind ~= '' then
      fields[#fields + 1] = string.sub(conditions[i], 2)
      fields[#fields + 1] = is_new[i] and kind or 'r'
    end
  end

  for held_key, receipts in pairs(moved_receipts) do
    delete_held(unacked_key, unacked_index_key, held_key, unpack(receipts))
  end
  if #fields > 0 then
    record_names(fields)
  end
end
