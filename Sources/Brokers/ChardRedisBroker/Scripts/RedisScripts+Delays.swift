extension RedisScripts {
    /// A delayed message is a record in `unacked`. Its receipt, which ends with its store, a colon and its priority step,
    /// is in the queue's sorted set `delayed`.
    static let delaying = """
        -- Passes the list and the message of each receipt to `move`, until the room is used up, and then deletes those.
        -- Returns how many receipts it has deleted, and the number and bytes of their messages.
        local function undelay(queue, receipts, room, move)
          local done, count, bytes = 0, 0, 0
          for _, receipt in ipairs(receipts) do
            local start, step = string.match(receipt, '^(.*):(%d+)$')
            local hash, scores = keysOf(start)
            local record = step and call('HGET', hash, receipt)
            if record then
              move(prefix .. queue .. (step == '0' and '' or separator .. step), messageOf(record))
              count, bytes = count + 1, bytes + #record
            end
            call('HDEL', hash, receipt)
            call('ZREM', scores, receipt)
            call('ZREM', own .. 'delayed:' .. queue, receipt)
            done = done + 1
            if bytes >= room then break end
          end
          return done, count, bytes
        end
        -- Like `take`, for a share of the messages that are due. Also returns the milliseconds until the next is due, or -1.
        local function takeDue(queue, wanted, others, room, id, serial, tail, out)
          local delayed = own .. 'delayed:' .. queue
          local function untilNext()
            local first = call('ZRANGE', delayed, '0', '0', 'WITHSCORES')[2]
            return first and math.max(0, first - select(2, now())) or -1
          end
          local wait = untilNext()
          if wait ~= 0 or wanted == 0 then return 0, 0, wait end
          local seconds, time = now()
          if others > 0 then
            wanted = math.min(wanted, math.ceil(call('ZCOUNT', delayed, '-inf', text(time)) / (others + 1)))
          end
          local due = call('ZRANGEBYSCORE', delayed, '-inf', text(time), 'LIMIT', '0', text(wanted))
          local _, count, bytes = undelay(queue, due, room, function(list, message)
            local receipt = 'chard:' .. id .. ':' .. text(serial)
            call('HSET', own .. 'held:' .. id, receipt, list)
            call('ZADD', index, text(seconds + leaseTime / 1000), receipt)
            call('HSET', unacked, receipt, '[' .. message .. tail)
            out[#out + 1], serial = message, serial + 1
          end)
          return count, bytes, untilNext()
        end
        """
}
