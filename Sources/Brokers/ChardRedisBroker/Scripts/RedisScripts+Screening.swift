extension RedisScripts {
    /// Makes it safe to repeat a send or a move. Each message comes with a condition:
    ///
    /// * `fNAME` and `rNAME` are the first and a repeated attempt under a `MessageToken`. The names are kept in two
    ///   hashes, of which the newer replaces the older after an hour or 50,000 names.
    /// * `mLEASE:SERIAL` replaces a held message, and needs that to be there still.
    static let screening = """
        local sent, sentBefore = own .. 'sent', own .. 'sent:before'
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
          local recent, older, seen = call('HMGET', sent, unpack(names)), call('HMGET', sentBefore, unpack(names)), {}
          for k, i in ipairs(places) do
            local kind, earlier = string.sub(conditions[i], 1, 1), seen[names[k]] or recent[k] or older[k]
            isNew[i] = not earlier or (earlier == 'f' and kind == 'f')
            seen[names[k]] = isNew[i] and kind or 'r'
          end
          return isNew
        end
        -- Call it after the first `count` messages have been added or skipped.
        local function remember(conditions, isNew, count)
          local fields = {}
          for i = 1, count do
            local kind = string.sub(conditions[i], 1, 1)
            if kind == 'm' then
              if isNew[i] then forget(heldAs(conditions[i])) end
            elseif kind ~= '' then
              fields[#fields + 1] = string.sub(conditions[i], 2)
              fields[#fields + 1] = isNew[i] and kind or 'r'
            end
          end
          if #fields == 0 then return end
          allowFullServer()
          local left = call('TTL', sent)
          if left >= 0 and (left < 3600 or call('HLEN', sent) >= 50000) then
            call('UNLINK', sentBefore)
            call('RENAME', sent, sentBefore)
            left = -1
          end
          call('HSET', sent, unpack(fields))
          if left < 0 then call('EXPIRE', sent, '7200') end
        end
        """
}
