extension RedisScripts {
    /// What a consumer does after a fetch.
    enum Next: Int {
        /// The queue may have more messages.
        case fetch = 0
        /// It is the first idle consumer, and asks Redis to report a change of the lists.
        case watch = 1
        /// Another consumer will wake it.
        case wait = 2
        /// The queue was deleted, or one of its keys has the wrong type.
        case cancel = 3
    }

    /// Acknowledges, requeues and fetches in one call. Returns nil if the lease has ended.
    ///
    /// Arguments: the lease; the numbers of receipts to acknowledge, to requeue at the front and at the back; these
    /// receipts; and for each queue its name, the numbers wanted of queued and of due messages, the first serial number,
    /// the mode, the end of a record, the room in a shared prefetch if it has one, and its rank if that prefetch keeps
    /// kombu's order. For each queue, the reply has
    /// `[next, milliseconds until a delayed message is due, the number of due messages, those, the others...]`.
    ///
    /// Idle consumers of a queue form a line, and only the first watches the lists. It takes its share of what arrives, goes
    /// to the back and wakes the next. So tasks spread as they do with `BRPOP`, and each wakes at most two workers.
    static let settleSource = """
        local me = ARGV[1]
        local held = own .. 'held:' .. me
        if not call('ZSCORE', leases, me) then return false end

        local function takeFromLists(lists, wanted, room, serial, tail, out)
          local taken, bytes = 0, 0
          for i, list in ipairs(lists) do
            if taken == wanted or bytes >= room or (i == 2 and call('EXISTS', unpack(lists, 2)) == 0) then break end
            local count, size = take(list, wanted - taken, room - bytes, me, serial + taken, tail, out)
            taken, bytes = taken + count, bytes + size
          end
          return taken, bytes
        end

        local function fetch(queue, wanted, dueWanted, serial, mode, tail, room, isAhead)
          local idle, consumers = own .. 'idle:' .. queue, own .. 'consumers:' .. queue
          local out, first, lists = {0, -1, 0}, {}, listsOf(queue)
          if mode == 'once' then return out, select(2, takeFromLists(lists, wanted, room, serial, tail, out)) end
          if mode == 'exclusive' and call('ZRANGE', consumers, '0', '0')[1] ~= me then
            return {call('ZSCORE', consumers, me) and 2 or 3, -1, 0}, 0
          end
          local mayHaveDelays = call('EXISTS', idle, own .. 'delayed:' .. queue) > 0
          if mayHaveDelays then first = call('ZRANGE', idle, '0', '1') end
          local head, others, share, bytes = first[1], 0, wanted, 0
          if first[2] or (head and head ~= me) then
            others = call('ZCARD', idle) - (call('ZSCORE', idle, me) and 1 or 0)
            -- What it left for others could start after its own messages of a lower rank.
            if not isAhead then share = math.min(wanted, math.ceil(length(lists) / (others + 1))) end
          end
          if mayHaveDelays then
            -- A full worker leaves due messages to the idle ones.
            local leaves = wanted == 0 and others > 0
            out[3], bytes, out[2] = takeDue(queue, leaves and 0 or dueWanted, others, room, me, serial, tail, out)
            if leaves and out[2] == 0 then out[2] = 100 end
          end
          local taken, size = takeFromLists(lists, share, room - bytes, serial + out[3], tail, out)
          bytes = bytes + size
          if #out == 3 and not call('ZSCORE', consumers, me) then return {3, -1, 0}, 0 end
          local isIdle = taken < wanted and bytes < room
          -- If the first in line is another consumer, it has stalled or is on its way, and will line up again.
          if head and #out > 3 and (others > 0 or not isIdle) then
            call('ZREM', idle, head, me)
            head = nil
          elseif head and wanted == 0 then
            call('ZREM', idle, me)
            if head == me then head = nil end
          end
          if isIdle and head ~= me and mode ~= 'polling' then
            now()
            call('ZADD', idle, 'NX', clock[1] .. string.format('%06d', clock[2]), me)
          end
          head = head or (others > 0 and wakeNext(queue, me)) or me
          if isIdle then out[1] = (head == me or mode == 'polling') and 1 or 2 end
          return out, bytes
        end

        local front = 5 + ARGV[2]
        local back = front + ARGV[3]
        local queues = back + ARGV[4]
        if front == 5 then allowFullServer() end
        for i = 5, front - 1, 1000 do forget(held, unpack(ARGV, i, math.min(i + 999, front - 1))) end
        for i = front, queues - 1 do giveBack(held, ARGV[i], i < back and 'RPUSH' or 'LPUSH') end
        local replies, room, spent = {}, batchBytes, 0
        local parts, isLeft = plan(queues)
        for i = queues, #ARGV, 8 do
          local wanted, shared, part = tonumber(ARGV[i + 1]), tonumber(ARGV[i + 6]), parts[i]
          if part and isLeft then
            wanted = part.count
          elseif shared and ARGV[i + 7] == '' then
            wanted = math.min(wanted, shared - spent)
          end
          local isDone, out, bytes = pcall(fetch, ARGV[i], wanted, tonumber(ARGV[i + 2]), tonumber(ARGV[i + 3]),
            ARGV[i + 4], ARGV[i + 5], room, part and part.isAhead)
          if not isDone then
            local reason = type(out) == 'table' and out.err or tostring(out)
            if not string.find(reason, 'WRONGTYPE', 1, true) then return redis.error_reply(reason) end
            out, bytes = {3, -1, 0}, 0
          end
          if shared then spent = spent + #out - 3 - out[3] end
          -- Every queue gets at least one message, however large those of the others are.
          replies[#replies + 1], room = out, math.max(1, room - bytes)
        end
        return replies
        """
}
