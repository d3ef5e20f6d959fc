extension RedisScripts {
    /// Makes it safe to repeat a send or a move. Each message comes with a condition:
    ///
    /// * `fNAME` and `rNAME` are the first and a repeated attempt under a `MessageToken`. The names are kept in two
    ///   hashes. After an hour or 50,000 names, the older is emptied and becomes the newer, which expires last.
    /// * `mLEASE:SERIAL` replaces a held message, and needs that to be there still.
    static let screening = """
        local sentA, sentB = own .. 'sent:a', own .. 'sent:b'
        local function heldAs(condition)
          return own .. 'held:' .. string.match(condition, '^m(%w+)'), 'chard:' .. string.sub(condition, 2)
        end
        -- Returns which of the messages are to be added, or nil if the lease of a move has ended.
        local function screen(conditions)
          local isNew, names, places = {}, {}, {}
          for i, condition in ipairs(conditions) do
            isNew[i] = true
            if string.sub(condition, 1, 1) == 'm' then
              isNew[i] = call('HEXISTS', heldAs(condition)) == 1
              if not isNew[i] and not call('ZSCORE', leases, string.match(condition, '^m(%w+)')) then return nil end
            elseif condition ~= '' then
              names[#names + 1], places[#places + 1] = string.sub(condition, 2), i
            end
          end
          if #names == 0 then return isNew end
          local a, b, seen = call('HMGET', sentA, unpack(names)), call('HMGET', sentB, unpack(names)), {}
          for k, i in ipairs(places) do
            local kind, earlier = string.sub(conditions[i], 1, 1), seen[names[k]] or b[k] == 'r' and 'r' or a[k] or b[k]
            isNew[i] = not earlier or (earlier == 'f' and kind == 'f')
            seen[names[k]] = isNew[i] and kind or 'r'
          end
          return isNew
        end
        -- Call it after the first `count` messages have been added or skipped.
        local function remember(conditions, isNew, count)
          local fields, moved = {}, {}
          for i = 1, count do
            local kind = string.sub(conditions[i], 1, 1)
            if kind == 'm' then
              local held, receipt = heldAs(conditions[i])
              moved[held] = moved[held] or {}
              table.insert(moved[held], receipt)
            elseif kind ~= '' then
              fields[#fields + 1] = string.sub(conditions[i], 2)
              fields[#fields + 1] = isNew[i] and kind or 'r'
            end
          end
          for held, receipts in pairs(moved) do forget(held, unpack(receipts)) end
          if #fields == 0 then return end
          allowFullServer()
          local newer, older, left, leftOfB = sentA, sentB, call('PTTL', sentA), call('PTTL', sentB)
          if leftOfB > left then newer, older, left = sentB, sentA, leftOfB end
          if left >= 0 and (left < 3600000 or call('HLEN', newer) >= 50000) then
            call('UNLINK', older)
            newer, left = older, -1
          end
          call('HSET', newer, unpack(fields))
          if left < 0 then call('PEXPIRE', newer, '7200000') end
        end
        """
}
