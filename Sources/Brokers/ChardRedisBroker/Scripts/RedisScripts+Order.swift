extension RedisScripts {
    /// Divides the room of a shared prefetch as a series of kombu's `BRPOP` would.
    ///
    /// A *tier* is the lists of one priority step in the queues of one rank. Its queues take turns, and the next tier gets
    /// nothing until this one is empty.
    static let ordering = """
        -- Returns whether the tier has got anything, and whether it has messages left.
        local function shareOut(tier, suffix, budget)
          local lengths, before, isLeft = {}, budget.room, false
          for k, part in ipairs(tier) do
            local count = redis.pcall('LLEN', prefix .. part.queue .. suffix)
            lengths[k] = type(count) == 'number' and count or 0
          end
          repeat
            local room = budget.room
            isLeft = false
            for k, part in ipairs(tier) do
              if lengths[k] > 0 and budget.room > 0 and part.count < part.wanted then
                lengths[k] = lengths[k] - 1
                part.count = part.count + 1
                budget.room = budget.room - 1
              end
              isLeft = isLeft or lengths[k] > 0
            end
          until budget.room == room
          return budget.room < before, isLeft
        end
        -- Sets the `count` of each part. `isAhead` marks those that have messages in an earlier tier than the last one.
        local function divide(parts, room)
          local tiers, budget = {}, {room = room}
          for k, part in ipairs(parts) do
            if k == 1 or part.rank ~= parts[k - 1].rank then tiers[#tiers + 1] = {} end
            table.insert(tiers[#tiers], part)
          end
          for _, suffix in ipairs(suffixes) do
            for _, tier in ipairs(tiers) do
              for _, part in ipairs(parts) do part.earlier = part.count end
              local hasGot, isLeft = shareOut(tier, suffix, budget)
              if hasGot then
                for _, part in ipairs(parts) do part.isAhead = part.earlier > 0 end
              end
              if isLeft or budget.room == 0 then return true end
            end
          end
          return false
        end
        -- The parts of the queues that compete for the room, by the place of their arguments, and whether messages are left.
        local function plan(first)
          local ranked, parts, places = {}, {}, {}
          for i = first, #ARGV, 8 do
            if ARGV[i + 7] ~= '' then ranked[#ranked + 1] = i end
          end
          if #ranked < 2 then return places end
          for _, i in ipairs(ranked) do
            local part = {queue = ARGV[i], wanted = tonumber(ARGV[i + 1]), rank = ARGV[i + 7], count = 0}
            if call('EXISTS', unpack(listsOf(part.queue))) > 0 then
              parts[#parts + 1] = part
              places[i] = part
            end
          end
          if #parts < 2 then return {} end
          return places, divide(parts, tonumber(ARGV[ranked[1] + 6]))
        end
        """
}
