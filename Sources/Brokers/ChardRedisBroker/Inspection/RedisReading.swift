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

    /// The leases of Chard's connections. Times are in milliseconds, by Redis's clock.
    private struct Leases {
        let now: Int
        /// When each lease ends, by its ID.
        var ends: [String: Double]

        func isLive(_ id: String) -> Bool { (ends[id] ?? 0) > Double(now) }
    }

    /// The numbers of messages under Chard's leases, by the list that they came from.
    private struct LeasedCounts {
        var held: [String: Int] = [:]
        /// Under leases that have ended. The next Chard worker requeues them, so the autoscaler must see them as ready.
        var abandoned: [String: Int] = [:]

        var total: Int { held.values.reduce(0, +) + abandoned.values.reduce(0, +) }
    }

    /// A list in which tasks wait for a worker.
    private struct FilledList {
        let queueIndex: Int
        let key: String
    }

    /// The due messages of a queue without a consumer, which Celery's workers may have restored.
    private struct UnmovedMessages {
        let queueIndex: Int
        let count: Int
        let newestReceipt: String?
    }

    /// The replies to `countingCommands`, which are read in order.
    private struct Replies {
        let link: RedisBrokerLink
        var remaining: ArraySlice<RedisValue>

        /// The next reply. It is null for a key that another program uses.
        mutating func next() throws(BrokerError) -> RedisValue {
            let reply = remaining.removeFirst()
            return reply.firstError?.code == "WRONGTYPE" ? .null : try link.checked(reply, RedisReading.attempt)
        }

        mutating func nextCount() throws(BrokerError) -> Int { try next().integer ?? 0 }
    }

    private static let attempt = "reading the queues"
    private static let maxQueues = 5000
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

        let declared = try link.checked(overview[2], Self.attempt).texts
        let names = Self.queueNames(named: named, declared: Set(declared), bound: bound)

        var leases = Leases(now: time, ends: try link.checked(overview[3], Self.attempt).numbersByName)
        for id in try Self.restoredLeases(among: leases, on: link) { leases.ends[id] = nil }

        let lists = try countMessages(in: names, leases: leases, on: link).prefix(Self.maxHeads)
        let heads = try link.replies(to: lists.map { RedisCommand("LINDEX", $0.key, -1) })
        for (list, head) in zip(lists, heads) { queues[list.queueIndex].heads[list.key] = head.bytes?.hashValue }
    }

    private static func queueNames(named: Set<String>, declared: Set<String>, bound: Set<String>) -> [String] {
        let onlyDeclared = declared.subtracting(named)
        let onlyBound = bound.subtracting(named).subtracting(declared)
        let names = named.sorted() + onlyDeclared.sorted() + onlyBound.sorted()
        return Array(names.filter { !QueueSettings.isOfOneWorker($0) }.prefix(maxQueues))
    }

    /// The leases that have ended, and whose messages Celery's workers have restored. One message of each is checked.
    private static func restoredLeases(among leases: Leases, on link: RedisBrokerLink) throws(BrokerError) -> [String] {
        let ended = leases.ends.filter { $0.value <= Double(leases.now) }.map(\.key)
        let commands = ended.map { RedisCommand("HRANDFIELD", link.broker.keys.own + "held:" + $0) }
        let receipts = try link.replies(to: commands).map(\.text)
        return zip(ended, try areRestored(receipts, on: link)).compactMap { id, isRestored in isRestored ? id : nil }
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

    /// The commands whose replies `countMessages` reads, in the same order.
    private static func countingCommands(for names: [String], leases: Leases, keys: RedisKeys) -> [RedisCommand] {
        var commands = [RedisCommand("HGETALL", keys.finished), RedisCommand("HLEN", keys.unacked)]
        commands += leases.ends.keys.map { RedisCommand("HVALS", keys.own + "held:" + $0) }
        for name in names {
            let delayed = keys.delayed(name)
            commands += keys.lists(of: name).map { RedisCommand("LLEN", $0) }
            commands += [
                RedisCommand("ZCARD", delayed),
                RedisCommand("ZCOUNT", delayed, "-inf", leases.now),
                RedisCommand("ZRANGE", delayed, 0, 0, "WITHSCORES"),
                RedisCommand("ZREVRANGEBYSCORE", delayed, leases.now, "-inf", "LIMIT", 0, 1),
                RedisCommand("ZRANGE", keys.own + "consumers:" + name, 0, -1),
            ]
        }
        commands.append(RedisCommand("HLEN", keys.unacked))
        return commands
    }

    /// Fills in `queues`, and returns the lists in which tasks wait for a worker.
    private mutating func countMessages(
        in names: [String],
        leases: Leases,
        on link: RedisBrokerLink
    ) throws(BrokerError) -> [FilledList] {
        let keys = link.broker.keys
        let commands = Self.countingCommands(for: names, leases: leases, keys: keys)
        var replies = Replies(link: link, remaining: try link.replies(to: commands)[...])

        let finished = try replies.next().numbersByName
        let unackedBefore = try replies.nextCount()
        let leased = try Self.readLeasedCounts(of: leases, from: &replies)

        // The entries of `unacked` that belong to Chard.
        var ownCount = leased.total
        var unmoved: [UnmovedMessages] = []
        var filled: [FilledList] = []
        for (index, name) in names.enumerated() {
            var queue = Queue(name: name, ready: 0, finished: Int(exactly: finished[name] ?? 0) ?? 0)
            let filledKeys = try Self.readLists(keys.lists(of: name), into: &queue, leased: leased, from: &replies)
            if Self.isServedByWorkers(name) { filled += filledKeys.map { FilledList(queueIndex: index, key: $0) } }

            let delayed = try Self.readDelayed(into: &queue, now: leases.now, from: &replies)
            queue.consumers = try replies.next().texts.count(where: leases.isLive)
            if delayed.due > 0, queue.consumers == 0 {
                unmoved.append(UnmovedMessages(queueIndex: index, count: delayed.due, newestReceipt: delayed.newestDue))
            }
            ownCount += delayed.total
            queues.append(queue)
        }
        ownCount -= try discountRestored(among: unmoved, on: link)

        // Workers go on between the commands, so only what exceeds Chard's share at both ends counts.
        let unackedAfter = try replies.nextCount()
        server.heldByOthers = max(0, min(unackedBefore, unackedAfter) - ownCount)
        return filled
    }

    /// False for dead-letter queues and holding queues.
    private static func isServedByWorkers(_ queue: String) -> Bool {
        !queue.hasSuffix(".dead") && !queue.hasPrefix("chard.waiting.")
    }

    private static func readLeasedCounts(
        of leases: Leases,
        from replies: inout Replies
    ) throws(BrokerError) -> LeasedCounts {
        var counts = LeasedCounts()
        for id in leases.ends.keys {
            let isLive = leases.isLive(id)
            for list in try replies.next().texts {
                if isLive { counts.held[list, default: 0] += 1 } else { counts.abandoned[list, default: 0] += 1 }
            }
        }
        return counts
    }

    /// Adds the messages of a queue's lists to its counts, and returns the lists that are not empty.
    private static func readLists(
        _ lists: [String],
        into queue: inout Queue,
        leased: LeasedCounts,
        from replies: inout Replies
    ) throws(BrokerError) -> [String] {
        var filled: [String] = []
        for list in lists {
            queue.held += leased.held[list] ?? 0
            guard let length = try replies.next().integer else {
                queue.ready = nil
                continue
            }
            queue.ready? += length + (leased.abandoned[list] ?? 0)
            if length > 0 { filled.append(list) }
        }
        return filled
    }

    /// Adds a queue's delayed messages to its counts.
    private static func readDelayed(
        into queue: inout Queue,
        now: Int,
        from replies: inout Replies
    ) throws(BrokerError) -> (total: Int, due: Int, newestDue: String?) {
        let total = try replies.nextCount()
        let due = try replies.nextCount()
        let firstDueTime = try replies.next().numbersByName.values.first
        let newestDue = try replies.next().texts.first

        queue.ready? += due
        queue.delayed = max(0, total - due)
        if let firstDueTime { queue.overdue = max(0, Double(now) - firstDueTime) / 1000 }
        return (total, due, newestDue)
    }

    /// Removes from the counts the due messages that Celery's workers have restored, and returns their number.
    private mutating func discountRestored(
        among unmoved: [UnmovedMessages],
        on link: RedisBrokerLink
    ) throws(BrokerError) -> Int {
        // Celery's workers restore the earliest first, so the newest stands for all.
        let areRestored = try Self.areRestored(unmoved.map(\.newestReceipt), on: link)
        var count = 0
        for (messages, isRestored) in zip(unmoved, areRestored) where isRestored {
            queues[messages.queueIndex].ready? -= messages.count
            queues[messages.queueIndex].overdue = 0
            count += messages.count
        }
        return count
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
