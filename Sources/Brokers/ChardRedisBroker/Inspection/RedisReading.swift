import ChardIO
import ChardRedis

/// What Redis holds for the broker at one moment.
struct RedisReading {
    struct Queue: Sendable {
        var name: String
        /// The messages that are in its lists, due, or held under a lease that has ended. Nil if another program uses one
        /// of its keys.
        var ready: Int?
        /// The messages that Chard's connections hold.
        var held = 0
        /// The delayed messages that are not due yet.
        var delayed = 0
        var consumers = 0
        /// Acknowledged by Chard's workers, in total.
        var finished = 0
        /// Seconds since the first delayed message became due.
        var overdue = 0.0
        /// A hash of the next message of each list that has one.
        var heads: [String: Int] = [:]
    }

    private static let attempt = "reading the queues"
    private static let mostQueues = 5000
    /// Each costs the transfer of one message.
    private static let maxHeads = 200

    private(set) var queues: [Queue] = []
    private(set) var server: RedisServerState

    /// - Parameters:
    ///   - named: Queues to read besides the declared ones.
    ///   - bound: Further queues, which are the first to be left out if there are too many.
    init(_ link: RedisBrokerLink, named: Set<String>, bound: Set<String>) throws(BrokerError) {
        let keys = link.broker.keys
        let overview = try link.replies(to: [
            RedisCommand("INFO"),
            RedisCommand("TIME"),
            RedisCommand("HKEYS", keys.queues),
            RedisCommand("ZRANGE", keys.leases, 0, -1, "WITHSCORES"),
        ])
        server = RedisServerState(info: overview[0])
        let time = Int((Self.seconds(inTimeReply: overview[1]) ?? WallClock.seconds) * 1000)

        let declared = Set(try link.checked(overview[2], Self.attempt).texts).subtracting(named)
        let names = (named.sorted() + declared.sorted() + bound.subtracting(named).subtracting(declared).sorted())
            .filter { !QueueSettings.isOfOneWorker($0) }.prefix(Self.mostQueues)

        var leases = try link.checked(overview[3], Self.attempt).numbersByName
        let ended = leases.filter { $0.value <= Double(time) }.map(\.key)
        let samples = try link.replies(to: ended.map { RedisCommand("HRANDFIELD", keys.own + "held:" + $0) })
        for (id, isGone) in zip(ended, try Self.areRestored(samples.map(\.text), on: link)) where isGone {
            leases[id] = nil
        }

        let lists = try count(Array(names), leases: leases, time: time, on: link).prefix(Self.maxHeads)
        let heads = try link.replies(to: lists.map { RedisCommand("LINDEX", $0.key, -1) })
        for (list, head) in zip(lists, heads) { queues[list.queue].heads[list.key] = head.bytes?.hashValue }
    }

    private static func seconds(inTimeReply reply: RedisValue) -> Double? {
        let parts = reply.texts
        guard let seconds = parts.first.flatMap(Double.init) else { return nil }
        return seconds + (Double(parts[1]) ?? 0) / 1e6
    }

    /// After the last Chard worker has gone, Celery's workers restore its messages, and Chard's keys still name them.
    private static func areRestored(_ receipts: [String?], on link: RedisBrokerLink) throws(BrokerError) -> [Bool] {
        let commands = receipts.map { RedisCommand("HEXISTS", link.broker.keys.unacked, $0 ?? "") }
        return try link.replies(to: commands).map { $0.integer == 0 }
    }

    /// The commands whose replies `count` reads, in the same order.
    private static func countingCommands(
        _ names: [String],
        leases: [String: Double],
        time: Int,
        keys: RedisKeys
    ) -> [RedisCommand] {
        var commands = [RedisCommand("HGETALL", keys.finished), RedisCommand("HLEN", keys.unacked)]
        commands += leases.keys.map { RedisCommand("HVALS", keys.own + "held:" + $0) }
        for name in names {
            let delayed = keys.delayed(name)
            commands += keys.lists(of: name).map { RedisCommand("LLEN", $0) }
            commands += [
                RedisCommand("ZCARD", delayed),
                RedisCommand("ZCOUNT", delayed, "-inf", time),
                RedisCommand("ZRANGE", delayed, 0, 0, "WITHSCORES"),
                RedisCommand("ZREVRANGEBYSCORE", delayed, time, "-inf", "LIMIT", 0, 1),
                RedisCommand("ZRANGE", keys.own + "consumers:" + name, 0, -1),
            ]
        }
        commands.append(RedisCommand("HLEN", keys.unacked))
        return commands
    }

    /// Fills in `queues`, and returns the lists in which tasks wait for a worker.
    private mutating func count(
        _ names: [String],
        leases: [String: Double],
        time: Int,
        on link: RedisBrokerLink
    ) throws(BrokerError) -> [(queue: Int, key: String)] {
        let keys = link.broker.keys
        var replies = try link.replies(to: Self.countingCommands(names, leases: leases, time: time, keys: keys))[...]
        func next() throws(BrokerError) -> RedisValue {
            let reply = replies.removeFirst()
            return reply.firstError?.code == "WRONGTYPE" ? .null : try link.checked(reply, Self.attempt)
        }

        let finished = try next().numbersByName
        let unackedBefore = try next().integer ?? 0

        // The next Chard worker returns abandoned messages, so the autoscaler must see them as ready.
        var held = [String: Int]()
        var abandoned = [String: Int]()
        for end in leases.values {
            for list in try next().texts {
                if end > Double(time) { held[list, default: 0] += 1 } else { abandoned[list, default: 0] += 1 }
            }
        }

        // The entries of `unacked` that belong to Chard.
        var own = held.values.reduce(0, +) + abandoned.values.reduce(0, +)
        // The due messages of queues without a consumer, which Celery's workers may have restored.
        var unmoved: [(queue: Int, count: Int, newest: String?)] = []
        var filled: [(queue: Int, key: String)] = []
        for name in names {
            var queue = Queue(name: name, ready: 0, finished: Int(exactly: finished[name] ?? 0) ?? 0)
            let awaitsWorker = !name.hasSuffix(".dead") && !name.hasPrefix("chard.waiting.")
            for list in keys.lists(of: name) {
                let length = try next().integer
                queue.ready = length.flatMap { length in queue.ready.map { $0 + length + (abandoned[list] ?? 0) } }
                queue.held += held[list] ?? 0
                if awaitsWorker, length ?? 0 > 0 { filled.append((queues.count, list)) }
            }

            let delayed = try next().integer ?? 0
            let due = try next().integer ?? 0
            queue.ready? += due
            queue.delayed = max(0, delayed - due)
            queue.overdue = try next().numbersByName.values.first.map { max(0, Double(time) - $0) / 1000 } ?? 0
            let newestDue = try next().texts.first
            queue.consumers = try next().texts.count { leases[$0] ?? 0 > Double(time) }
            if due > 0, queue.consumers == 0 { unmoved.append((queues.count, due, newestDue)) }
            own += delayed
            queues.append(queue)
        }

        // Celery's workers restore the earliest first.
        for (due, isGone) in zip(unmoved, try Self.areRestored(unmoved.map(\.newest), on: link)) where isGone {
            queues[due.queue].ready? -= due.count
            queues[due.queue].overdue = 0
            own -= due.count
        }

        // Workers go on between the commands, so only what exceeds Chard's share at both ends counts.
        server.heldByOthers = max(0, min(unackedBefore, try next().integer ?? 0) - own)
        return filled
    }
}

extension RedisValue {
    /// Of a flat list of names and numbers.
    fileprivate var numbersByName: [String: Double] {
        let texts = texts
        var numbers: [String: Double] = [:]
        for index in stride(from: 1, to: texts.count, by: 2) {
            numbers[texts[index - 1]] = Double(texts[index])
        }
        return numbers
    }
}
