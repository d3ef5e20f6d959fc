import ChardRedis

/// The broker's Lua scripts. They contain the names of the keys, so each broker has its own.
///
/// Redis does not undo a script that fails, so each writes a message to its new place before it removes it from the old
/// one. None parses or encodes JSON, because Lua's `cjson` changes numbers and empty lists.
struct RedisScripts: Sendable {
    let settle: RedisScript
    let lease: RedisScript
    let push: RedisScript
    let queue: RedisScript

    init(_ keys: RedisKeys) {
        let suffixes = keys.settings.prioritySteps.map { Self.literal(keys.suffix(ofStep: $0)) }
        let names = """
            local call, leases, own = redis.call, KEYS[1], \(Self.literal(keys.own))
            local prefix, separator = \(Self.literal(keys.settings.keyPrefix)), \(Self.literal(keys.settings.separator))
            local unacked, index = \(Self.literal(keys.unacked)), \(Self.literal(keys.unackedIndex))
            local wakeChannel, suffixes = \(Self.literal(keys.wake)), {\(suffixes.joined(separator: ", "))}
            local store = \(Self.literal(keys.store))
            local leaseTime, batchBytes = \(Int(keys.settings.lease / .milliseconds(1))), 4194304

            """
        func script(_ parts: String...) -> RedisScript { RedisScript(names + parts.joined(separator: "\n")) }
        settle = script(
            Self.basics,
            Self.returning,
            Self.waking,
            Self.taking,
            Self.delaying,
            Self.ordering,
            Self.settleSource
        )
        lease = script(Self.basics, Self.returning, Self.waking, Self.leaseSource)
        push = script(Self.basics, Self.counting, Self.screening, Self.pushSource)
        queue = script(
            Self.basics,
            Self.returning,
            Self.waking,
            Self.taking,
            Self.delaying,
            Self.counting,
            Self.screening,
            Self.queueSource
        )
    }

    /// A Lua string with every byte but letters escaped, so that no setting can end it.
    private static func literal(_ text: String) -> String {
        let bytes = text.utf8.map { byte in
            let isLetter = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
            return isLetter ? String(Unicode.Scalar(byte)) : "\\\(byte)"
        }
        return "'\(bytes.joined())'"
    }

    // MARK: Functions of several scripts

    private static let basics = """
        -- Seconds as text, and milliseconds. Numbers go to Redis as text, because versions format them differently.
        local clock
        local function now()
          clock = clock or call('TIME')
          return clock[1], clock[1] * 1000 + math.floor(clock[2] / 1000)
        end
        local function text(number) return string.format('%d', number) end
        -- After its first write, a script may add data to a server that is full. So workers can drain such a server.
        local function allowFullServer() call('ZREM', leases, '') end
        local function listsOf(queue)
          local lists = {}
          for i, suffix in ipairs(suffixes) do lists[i] = prefix .. queue .. suffix end
          return lists
        end
        local function forget(held, ...)
          call('HDEL', unacked, ...)
          call('ZREM', index, ...)
          call('HDEL', held, ...)
        end
        local function length(lists)
          local sum = 0
          for _, list in ipairs(lists) do sum = sum + call('LLEN', list) end
          return sum
        end
        """

    private static let counting = """
        -- Celery declares a queue only by binding it, usually to an exchange of the same name.
        local function exists(queue)
          return call('HEXISTS', own .. 'queues', queue) == 1 or call('EXISTS', own .. 'expiry:' .. queue,
            prefix .. '_kombu.binding.' .. queue, unpack(listsOf(queue))) > 0
        end
        """

    private static let returning = #"""
        -- The hash and the index that a text from `RedisKeys.store` names.
        local function keysOf(text)
          local hash, scores = string.match(text or '', '%z(.*)%z(.*)$')
          return prefix .. (hash or 'unacked'), prefix .. (scores or 'unacked_index')
        end
        local function beginLease(id, time)
          if store ~= '' then call('HSET', own .. 'stores', id, store) end
          return call('ZADD', leases, text(time + leaseTime), id)
        end
        local function messageOf(record) return string.match(record, '^%[(.*),"",".*"%]$') or record end
        -- Adds `redelivered` to the last `delivery_info`, or else to the message itself.
        local function marked(message)
          local at, from = nil, 1
          while true do
            local _, stop = string.find(message, '"delivery_info"', from, true)
            if not stop then break end
            local _, brace = string.find(message, '^%s*:%s*{', stop + 1)
            at, from = brace or at, stop + 1
          end
          at = at or select(2, string.find(message, '^%s*{'))
          if not at or string.find(message, '^"redelivered": true', at + 1) then return message end
          local comma = string.find(message, '^%s*}', at + 1) and '' or ', '
          return string.sub(message, 1, at) .. '"redelivered": true' .. comma .. string.sub(message, at + 1)
        end
        -- Does nothing if another worker has returned the message. It stays held if its list cannot be written.
        local function giveBack(held, receipt, push)
          local list = call('HGET', held, receipt)
          local record = list and call('HGET', unacked, receipt)
          if record and type(redis.pcall(push, list, marked(messageOf(record)))) ~= 'number' then return 0 end
          forget(held, receipt)
          return record and 1 or 0
        end
        """#

    private static let waking = """
        local function wake(id, queue)
          local count = redis.pcall('PUBLISH', wakeChannel .. id, queue)
          return type(count) == 'number' and count > 0
        end
        -- Wakes the idle consumer whose turn it is, and returns it. Those that have disconnected lose their place.
        local function wakeNext(queue, me)
          local idle = own .. 'idle:' .. queue
          while true do
            local id = call('ZRANGE', idle, '0', '0')[1]
            if not id or id == me or wake(id, queue) then return id end
            call('ZREM', idle, id)
          end
        end
        """

    private static let taking = #"""
        -- Moves messages from a list to `unacked` and appends them to `out`. Returns how many, and their bytes.
        -- Celery restores an entry a visibility timeout after its score, so the score is the end of the lease.
        local function take(list, wanted, room, id, serial, tail, out)
          local found = call('LRANGE', list, '-1', '-1')
          if #found == 0 then return 0, 0 end
          local score, start = text(now() + leaseTime / 1000), 'chard:' .. id .. ':'
          local records, scores, places, count, bytes, asked = {}, {}, {}, 0, 0, 1
          while true do
            for i = #found, 1, -1 do
              local message, receipt, k = found[i], start .. text(serial + count), 2 * count
              records[k + 1], records[k + 2] = receipt, '[' .. message .. tail
              scores[k + 1], scores[k + 2] = score, receipt
              places[k + 1], places[k + 2] = receipt, list
              out[#out + 1] = message
              count, bytes = count + 1, bytes + #message
            end
            if #found < asked or count == wanted or bytes >= room then break end
            -- Reading a large message into Lua is expensive, so it reads only as many as are likely to fit.
            asked = math.min(wanted - count, 8 * count, 64, math.ceil((room - bytes) * count / (bytes + 1)))
            found = call('LRANGE', list, text(-count - asked), text(-count - 1))
          end
          call('HSET', own .. 'held:' .. id, unpack(places))
          call('ZADD', index, unpack(scores))
          call('HSET', unacked, unpack(records))
          call('LTRIM', list, '0', text(-count - 1))
          return count, bytes
        end
        """#
}
