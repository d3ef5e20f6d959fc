-- Divides the room of a shared prefetch between queues, as a series of kombu's `BRPOP` would.
--
-- A *tier* is the lists of one priority step in the queues of one rank. Its queues take turns, and the next tier gets
-- nothing until this one is empty. A *share* counts the messages that one queue gets.

-- include: lists

-- Deals out one tier's messages in turns. Returns the remaining room, and whether the tier has messages left.
local function deal_tier(tier, suffix, room)
  local lengths = {}
  for i, share in ipairs(tier) do
    local length = redis.pcall('LLEN', key_prefix .. share.request.queue .. suffix)
    lengths[i] = type(length) == 'number' and length or 0
  end

  local has_messages_left
  repeat
    local room_before_turn = room
    has_messages_left = false
    for i, share in ipairs(tier) do
      if lengths[i] > 0 and room > 0 and share.count < share.request.wanted then
        lengths[i] = lengths[i] - 1
        share.count = share.count + 1
        room = room - 1
      end
      has_messages_left = has_messages_left or lengths[i] > 0
    end
  until room == room_before_turn
  return room, has_messages_left
end

-- Sets the `count` of each share. `is_ahead` marks the shares with messages from an earlier tier than the last one that
-- got any. Returns whether the counts limit the fetch, because messages are left or the room is used up.
local function divide(shares, room)
  local tiers = {}
  for i, share in ipairs(shares) do
    if i == 1 or share.request.rank ~= shares[i - 1].request.rank then
      tiers[#tiers + 1] = {}
    end
    table.insert(tiers[#tiers], share)
  end

  for _, suffix in ipairs(priority_suffixes) do
    for _, tier in ipairs(tiers) do
      for _, share in ipairs(shares) do
        share.earlier_count = share.count
      end

      local remaining_room, has_messages_left = deal_tier(tier, suffix, room)
      if remaining_room < room then
        for _, share in ipairs(shares) do
          share.is_ahead = share.earlier_count > 0
        end
      end

      room = remaining_room
      if has_messages_left or room == 0 then
        return true
      end
    end
  end
  return false
end

-- If several queues with a rank have messages, this sets `is_ahead` and lowers `wanted` in their requests.
local function apply_kombu_order(requests)
  local ranked = {}
  for _, request in ipairs(requests) do
    if request.rank ~= '' then
      ranked[#ranked + 1] = request
    end
  end
  if #ranked < 2 then
    return
  end

  local shares = {}
  for _, request in ipairs(ranked) do
    if call('EXISTS', unpack(lists_of(request.queue))) > 0 then
      shares[#shares + 1] = {request = request, count = 0}
    end
  end
  if #shares < 2 then
    return
  end

  local is_limited = divide(shares, ranked[1].shared_room)
  for _, share in ipairs(shares) do
    share.request.is_ahead = share.is_ahead
    if is_limited then
      share.request.wanted = share.count
    end
  end
end
