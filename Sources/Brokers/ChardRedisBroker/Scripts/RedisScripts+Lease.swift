extension RedisScripts {
    /// Arguments: the action, the lease, and the action's own.
    ///
    /// Whatever a lease owns is a member of its set `owned`, so that one function releases it however the lease ends.
    static let leaseSource = #"""
        local action, me = ARGV[1], ARGV[2]
        allowFullServer()

        local function drop(id, entry)
          local kind, name = string.match(entry, '^(%a+):(.*)$')
          if kind == 'consumer' then
            local consumers, idle = own .. 'consumers:' .. name, own .. 'idle:' .. name
            local wasFirst = call('ZRANGE', idle, '0', '0')[1] == id
            call('ZREM', consumers, id)
            call('ZREM', idle, id)
            -- The next consumer of a partition is not in the line.
            if (wasFirst or call('EXISTS', idle) == 0) and not wakeNext(name) then
              local successor = call('ZRANGE', consumers, '0', '0')[1]
              if successor then wake(successor, name) end
            end
          elseif kind == 'queue' then
            call('UNLINK', unpack(listsOf(name)))
            call('HDEL', own .. 'queues', name)
            call('HDEL', own .. 'finished', name)
          elseif kind == 'binding' then
            local stop = string.find(name, '\0', 1, true)
            call('SREM', prefix .. '_kombu.binding.' .. string.sub(name, 1, stop - 1), string.sub(name, stop + 1))
          elseif kind == 'name' and call('HGET', own .. 'names', name) == id then
            call('HDEL', own .. 'names', name)
          end
        end

        -- If the lease's session may come back, the set `returned` shows it what was requeued for it.
        local function release(id, isRecorded)
          local held, owned, returned, count = own .. 'held:' .. id, own .. 'owned:' .. id, own .. 'returned:' .. id, 0
          local receipts = call('HKEYS', held)
          -- The newest first, so that the oldest ends up at the front.
          table.sort(receipts, function(a, b) return #a > #b or (#a == #b and a > b) end)
          unacked, index = keysOf(call('HGET', own .. 'stores', id))
          for _, receipt in ipairs(receipts) do count = count + giveBack(held, receipt, 'RPUSH') end
          unacked, index = keysOf(store)
          if isRecorded and call('EXISTS', returned) == 1 then
            for i = 1, #receipts, 1000 do call('SADD', returned, unpack(receipts, i, math.min(i + 999, #receipts))) end
            call('PEXPIRE', returned, '604800000')
          else
            call('UNLINK', returned)
          end
          for _, entry in ipairs(call('SMEMBERS', owned)) do drop(id, entry) end
          call('DEL', owned)
          if call('EXISTS', held) == 0 then
            call('ZREM', leases, id)
            call('HDEL', own .. 'stores', id)
          end
          return count
        end

        local held, returned = own .. 'held:' .. me, own .. 'returned:' .. me

        -- Arguments: the receipt, the list and the message of each task that was acknowledged and has not started.
        if action == 'release' then
          for i = 3, #ARGV, 3 do
            if call('HEXISTS', held, ARGV[i]) == 0 and call('SADD', returned, ARGV[i]) == 1 then
              call('RPUSH', ARGV[i + 1], marked(ARGV[i + 2]))
            end
          end
          return release(me, #ARGV > 2)
        end

        local seconds, time = now()
        if action == 'begin' then
          call('SADD', returned, '')
          return beginLease(me, time)
        end
        local deadline = call('ZSCORE', leases, me)
        if not deadline then return false end

        -- Arguments: the receipt, the list and the record of each message that the server has lost.
        if action == 'hold' then
          for i = 3, #ARGV, 3 do
            call('HSET', held, ARGV[i], ARGV[i + 1])
            call('ZADD', index, text(seconds + leaseTime / 1000), ARGV[i])
            call('HSET', unacked, ARGV[i], ARGV[i + 2])
          end
          return 1
        end

        if action == 'drop' then
          drop(me, ARGV[3])
          return call('SREM', own .. 'owned:' .. me, ARGV[3])
        end

        -- Returns 0 if a connected session has the name.
        if action == 'acquire' then
          local kind, name = string.match(ARGV[3], '^(%a+):(.*)$')
          if kind == 'consumer' then
            call('ZADD', own .. 'consumers:' .. name, 'NX', text(time), me)
          elseif kind == 'binding' then
            local stop = string.find(name, '\0', 1, true)
            call('SADD', prefix .. '_kombu.binding.' .. string.sub(name, 1, stop - 1), string.sub(name, stop + 1))
          elseif kind == 'name' then
            local owner = call('HGET', own .. 'names', name)
            local isAlive = owner and owner ~= me and tonumber(call('ZSCORE', leases, owner) or 0) > time
            if isAlive and wake(owner, '') then return 0 end
            call('HSET', own .. 'names', name, me)
          end
          call('SADD', own .. 'owned:' .. me, ARGV[3])
          return 1
        end

        -- Renews. Arguments: whether to end expired leases, then queues with their new acknowledgements.
        -- Returns the time, the number of messages returned from expired leases, and this lease's receipts.
        call('ZADD', leases, text(time + leaseTime), me)
        local receipts, score = call('HKEYS', held), text(seconds + leaseTime / 1000)
        for first = 1, #receipts, 1000 do
          local scores = {}
          for i = first, math.min(first + 999, #receipts) do
            scores[#scores + 1] = score
            scores[#scores + 1] = receipts[i]
          end
          call('ZADD', index, 'XX', unpack(scores))
        end
        for i = 4, #ARGV, 2 do call('HINCRBY', own .. 'finished', ARGV[i], ARGV[i + 1]) end
        local count = 0
        -- If this renewal is late, the server may have been stopped, and the other renewals are late too.
        if ARGV[3] == '1' and leaseTime - (deadline - time) < math.min(leaseTime / 2, 5000) then
          for _, id in ipairs(call('ZRANGEBYSCORE', leases, '-inf', text(time), 'LIMIT', '0', '50')) do
            count = count + release(id, true)
            if count > 5000 then break end
          end
        end
        return {time, count, receipts}
        """#
}
