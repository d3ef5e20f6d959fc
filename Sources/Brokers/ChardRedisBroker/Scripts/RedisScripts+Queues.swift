extension RedisScripts {
    /// Adds messages to one list. Returns how many it has accepted, -1 if the queue does not exist, or -2 if the lease
    /// of a move has ended.
    ///
    /// Arguments: the queue, the list, whether a full server accepts them, a lifetime, and each message after its
    /// condition. The lifetime applies to a queue that was not declared: -1 if it must exist, 0 for no limit, or
    /// milliseconds.
    static let pushSource = """
        local queue, list, lifetime, room = ARGV[1], ARGV[2], 0, -1
        if ARGV[3] == '1' then allowFullServer() end
        local limit = call('HGET', own .. 'queues', queue)
        if not limit then
          lifetime = call('PTTL', own .. 'expiry:' .. queue)
          if lifetime < 0 then lifetime = tonumber(ARGV[4]) end
          if lifetime < 0 and not exists(queue) then return -1 end
        elseif limit ~= '' then
          room = math.max(0, limit - length(listsOf(queue)))
        end
        local conditions, messages, count = {}, {}, 0
        for i = 5, #ARGV, 2 do conditions[#conditions + 1] = ARGV[i] end
        local isNew = screen(conditions)
        if not isNew then return -2 end
        while count < #conditions and (#messages ~= room or not isNew[count + 1]) do
          count = count + 1
          if isNew[count] then messages[#messages + 1] = ARGV[4 + 2 * count] end
        end
        if #messages > 0 then call('LPUSH', list, unpack(messages)) end
        remember(conditions, isNew, count)
        if lifetime > 0 then call('PEXPIRE', list, text(lifetime)) end
        return count
        """

    /// Arguments: the action, the queue, and the action's own. Returns nil if the queue must exist and does not.
    static let queueSource = #"""
        local action, queue = ARGV[1], ARGV[2]
        local lists, delayed, consumers = listsOf(queue), own .. 'delayed:' .. queue, own .. 'consumers:' .. queue

        -- The messages that are ready or due, and the consumers whose leases have not ended.
        local function status()
          local _, time = now()
          local count = 0
          for _, id in ipairs(call('ZRANGE', consumers, '0', '-1')) do
            if tonumber(call('ZSCORE', leases, id) or 0) > time then count = count + 1 end
          end
          return {length(lists) + call('ZCOUNT', delayed, '-inf', text(time)), count}
        end

        if action == 'status' then return exists(queue) and status() end
        if action == 'exists' then return exists(queue) and 1 end

        -- Lists entries of Celery's workers that are older than ARGV[3] seconds, from rank ARGV[4] on.
        -- Returns the rank to continue at, then fields and records.
        if action == 'overdue' then
          local count = call('ZCOUNT', index, '-inf', text(now() - ARGV[3]))
          local rank, out, bytes = tonumber(ARGV[4]), {0}, 0
          if rank >= count then rank = 0 end
          if count == 0 then return out end
          for _, tag in ipairs(call('ZRANGE', index, text(rank), text(math.min(count, rank + 1000) - 1))) do
            rank = rank + 1
            local record = string.sub(tag, 1, 6) ~= 'chard:' and call('HGET', unacked, tag)
            if record then
              out[#out + 1] = tag
              out[#out + 1] = record
              bytes = bytes + #record
              if bytes >= batchBytes then break end
            end
          end
          out[1] = rank < count and rank or 0
          return out
        end

        allowFullServer()

        -- Arguments: the length at which it rejects messages (`same` to keep it), then pairs of a set and a member to add.
        if action == 'declare' then
          -- Fails if one of the keys has the wrong type.
          length(lists)
          call('HLEN', unacked)
          call('ZCARD', index)
          local keeps = ARGV[3] == 'same'
          call(keeps and 'HSETNX' or 'HSET', own .. 'queues', queue, keeps and '' or ARGV[3])
          for i = 4, #ARGV, 2 do call('SADD', ARGV[i], ARGV[i + 1]) end
          return 1
        end

        if action == 'exchange' then return call('HSET', own .. 'exchanges', queue, ARGV[3]) end

        if action == 'expiring' then
          call('SET', own .. 'expiry:' .. queue, '', 'PX', ARGV[3])
          for _, list in ipairs(lists) do call('PEXPIRE', list, ARGV[3]) end
          return status()
        end

        -- These three return the number of messages, and whether more may be left.
        if action == 'purge' or action == 'purgeDelayed' then
          if action == 'purge' and not exists(queue) then return false end
          local last = action == 'purge' and text(select(2, now())) or '+inf'
          local receipts = call('ZRANGEBYSCORE', delayed, '-inf', last, 'LIMIT', '0', '500')
          local done, count = undelay(queue, receipts, batchBytes, function() end)
          if action == 'purge' then
            count = count + length(lists)
            call('UNLINK', unpack(lists))
          end
          return {count, math.min(done, 1)}
        end

        -- Argument: a ticket.
        if action == 'claimDelayed' then
          local claim = own .. 'listed:' .. ARGV[3] .. ':' .. queue
          return call('EXISTS', delayed) == 1 and call('SET', claim, '', 'NX', 'EX', '60') and 1 or 0
        end

        -- Returns the last receipt that it has read, and the messages after the receipt in ARGV[3]. If that one has
        -- fallen due, so have all before it.
        if action == 'listDelayed' then
          local out, bytes, first, due = {}, 0, 0, call('ZSCORE', delayed, ARGV[3])
          -- Without ZRANK, which the permissions of earlier releases lack.
          if due then
            first = call('ZCOUNT', delayed, '-inf', '(' .. due)
            for _, receipt in ipairs(call('ZRANGEBYSCORE', delayed, due, due)) do
              first = first + 1
              if receipt == ARGV[3] then break end
            end
          end
          for _, receipt in ipairs(call('ZRANGE', delayed, text(first), text(first + 999))) do
            local record = call('HGET', (keysOf(string.match(receipt, '^(.*):%d+$'))), receipt)
            out[1] = receipt
            if record then
              out[#out + 1] = messageOf(record)
              bytes = bytes + #record
            end
            if bytes >= batchBytes then break end
          end
          return out
        end

        -- The latest first, so that the earliest ends up at the front.
        if action == 'restoreDelayed' then
          local last, receipts = call('ZRANGE', delayed, '-500', '-1'), {}
          for i = #last, 1, -1 do receipts[#receipts + 1] = last[i] end
          local done, count = undelay(queue, receipts, batchBytes, function(list, message) call('RPUSH', list, message) end)
          return {count, math.min(done, 1)}
        end

        -- Arguments: the source, and the routing keys of both as they stand in a message. Celery sends retries there.
        if action == 'restoreFrom' then
          local count, bytes = 0, 0
          for i, source in ipairs(listsOf(ARGV[3])) do
            while count < 1000 and bytes < batchBytes do
              local size = math.min(1 + count, 64, 1 + math.floor(count * batchBytes / (8 * bytes + 1)))
              local messages = call('LRANGE', source, '0', text(size - 1))
              if #messages == 0 then break end
              for k, message in ipairs(messages) do
                local at, next = nil, string.find(message, ARGV[4], 1, true)
                while next do at, next = next, string.find(message, ARGV[4], next + 1, true) end
                if at then messages[k] = string.sub(message, 1, at - 1) .. ARGV[5] .. string.sub(message, at + #ARGV[4]) end
                count, bytes = count + 1, bytes + #message
              end
              call('RPUSH', lists[i], unpack(messages))
              call('LTRIM', source, text(#messages), '-1')
            end
          end
          return {count, math.min(count, 1)}
        end

        if action == 'delete' then
          local ending, bindings = separator .. queue, prefix .. '_kombu.binding.' .. queue
          for _, binding in ipairs(call('SMEMBERS', bindings)) do
            if string.sub(binding, -#ending) == ending then
              call('SREM', bindings, binding)
              call('SREM', prefix .. '_kombu.binding_permanent.' .. queue, binding)
            end
          end
          for _, id in ipairs(call('ZRANGE', consumers, '0', '-1')) do wake(id, queue) end
          call('HDEL', own .. 'queues', queue)
          call('HDEL', own .. 'finished', queue)
          return call('UNLINK', consumers, own .. 'idle:' .. queue, own .. 'expiry:' .. queue, unpack(lists))
        end

        -- Arguments: the lease, a serial number, and the end of a record.
        if action == 'take' then
          local _, time = now()
          local out = {}
          beginLease(ARGV[3], time)
          for _, list in ipairs(lists) do
            if take(list, 1, batchBytes, ARGV[3], tonumber(ARGV[4]), ARGV[5], out) > 0 then return out end
          end
          return exists(queue) and out
        end

        -- Arguments: a field of `unacked`, its message, and its lists.
        if action == 'restore' then
          if call('HEXISTS', unacked, ARGV[3]) == 0 then return 0 end
          for i = 5, #ARGV do call('RPUSH', ARGV[i], marked(ARGV[4])) end
          call('ZREM', index, ARGV[3])
          return call('HDEL', unacked, ARGV[3])
        end

        -- Delays. Arguments: the list, a receipt, a condition, the message, the end of a record, the delay in
        -- milliseconds, and how many seconds before it is due Celery should consider the entry received.
        local isNew = screen({ARGV[5]})
        if not isNew then return -2 end
        -- Without one of Chard's consumers nobody would move it in time, and Celery's workers honour its ETA themselves.
        if isNew[1] and call('EXISTS', consumers) == 0 then
          call('LPUSH', ARGV[3], ARGV[6])
        elseif isNew[1] then
          local _, time = now()
          local due = time + ARGV[8]
          call('ZADD', delayed, text(due), ARGV[4])
          call('ZADD', index, text(math.max(1, due / 1000 - ARGV[9])), ARGV[4])
          call('HSET', unacked, ARGV[4], '[' .. ARGV[6] .. ARGV[7])
          if call('ZRANGE', delayed, '0', '0')[1] == ARGV[4] and not wakeNext(queue) then
            wake(call('ZRANGE', consumers, '0', '0')[1], queue)
          end
        end
        remember({ARGV[5]}, isNew, 1)
        return 1
        """#
}
