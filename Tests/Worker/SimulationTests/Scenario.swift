import ChardEngine

@testable import ChardConfig
@testable import ChardSettings

/// The settings, tasks and events of one history, all derived from its seed. Times are milliseconds.
struct Scenario: Sendable {
    struct Rules: Sendable {
        var limit: Int?
        var unique: Uniqueness.Stage?
        var debounce: Int?
        var isRateLimited = false
        var isAtMostOnce = false
        var isPython = false
        var isLeased = false
        var isThrottled = false
        var isFair = false
    }

    /// One task. Tasks of the same kind and key are duplicates.
    struct Call: Sendable, Codable {
        var number: Int
        var kind: Int
        var key: Int
        var work: Int
        var retries: Int
        var fails: Bool
        /// How often it requeues its message on purpose, and how often it crashes its process, before it gets anywhere.
        var requeues = 0
        var crashes = 0
        /// How long its code goes on after it was told to stop.
        var cleanup = 0
        /// The number of the task that it replaces itself with.
        var replacement: Int?
        /// The number of an earlier task whose ID it has.
        var reusedID: Int?

        var id: String { "00000000-0000-4000-8000-\(String(1_000_000_000_000 + (reusedID ?? number)).dropFirst())" }
    }

    struct Single: Sendable {
        var call: Call
        var queue: String
        /// Whether Chard's producer sends it, which takes claims. Otherwise it is sent as Python's client does.
        var claims: Bool
        var countdown: Int?
        var expires: Int?
        var ignoresResult: Bool
    }

    enum Event: Sendable {
        case send(Single)
        case chain([Call])
        case chord([Call], body: Call)
        case revoke(number: Int, terminate: Bool)
        /// `chard purge`, or a tool that knows only the queue.
        case purge(isComplete: Bool)
        /// The purge comes before any worker sees the message.
        case sendAndPurge(Single, isComplete: Bool)
        case pause(kind: Int?, time: Int)
        case crash(worker: Int)
        case shutDown(worker: Int)
        case addWorker
        case loseConnection(worker: Int)
        /// Every worker loses its connection.
        case restartBroker
        case redisErrors(time: Int)
        /// `chard flow set`.
        case setLimit(kind: Int, limit: Int)
    }

    /// Invariants differ between these, because a rule of one would excuse a fault of another.
    enum Focus: Sendable {
        /// Limits, duplicates, workflows, revocations, purges and pauses.
        case flow
        /// Messages that share a task ID. Each must run.
        case identity
        /// One partition. Its tasks must run in order.
        case order
        /// Backlogs of long and short tasks, with limits and countdowns. No slot may stay free.
        case waiting
    }

    static let names = ["sim.a", "sim.b"]
    static let queues = ["q", "r"]
    static let period = 4000
    /// Enough for one crash of a task's process and three of its worker.
    static let maxDeliveries = 6

    let focus: Focus
    private(set) var rules: [Rules]
    let workers: Int
    let slots: Int
    let queueCount: Int
    private(set) var events: [(time: Int, event: Event)] = []
    private(set) var calls: [Call] = []

    /// - Parameter extra: For events that were added later, so that a seed keeps its other choices.
    init(_ dice: Dice, extra: Dice) {
        let focus: Focus = dice.pick(.flow, .flow, .flow, .flow, .flow, .flow, .identity, .identity, .order, .waiting)
        self.focus = focus
        rules = Self.names.map { _ in
            var rules = Rules(limit: dice.pick(nil, nil, 1, 1, 2), isPython: dice.chance(30))
            if focus == .flow {
                rules.unique = dice.pick(nil, nil, nil, .running, .running, .waiting, .period)
                rules.debounce = dice.pick(nil, nil, nil, 300)
                rules.isRateLimited = dice.chance(10)
                rules.isAtMostOnce = dice.chance(20)
            } else if focus == .waiting {
                rules.isRateLimited = dice.chance(35)
                rules.isAtMostOnce = dice.chance(50)
            } else if dice.chance(75) {
                rules.limit = nil
            }
            rules.isLeased =
                !rules.isAtMostOnce && focus != .order && focus != .waiting && dice.chance(focus == .flow ? 12 : 30)
            return rules
        }
        workers = dice.pick(1, 2, 2, 3)
        slots = focus == .order ? 1 : dice.pick(1, 2, 4)
        queueCount = focus == .flow ? dice.pick(1, 1, 1, 2) : 1
        var time = 0
        for _ in 0..<dice.pick(3, 4, 6) * (focus == .waiting ? 2 : 1) {
            // A partition's tasks need a known order.
            time += dice.pick(0, 0, 1, 30, 200, 500) + (focus == .order ? 1 : 0)
            let event = work(dice)
            events.append((time, event))
        }
        // Workers take a message at once, so a purge at a random time would seldom find one with a claim.
        if focus == .flow, dice.chance(10) {
            let single = Single(call: call(dice), queue: Self.queues[0], claims: true, ignoresResult: false)
            events.insert((0, .sendAndPurge(single, isComplete: dice.chance(50))), at: 0)
        }
        var hasRedisErrors = false
        if focus == .waiting, dice.chance(40) { events.append((dice.next() % (time + 400), .addWorker)) }
        for _ in 0..<(focus == .waiting ? 0 : dice.pick(0, 1, 1, 2, 3)) {
            let event = disturbance(dice)
            // A longer outage lets leases lapse, and the manual says that limits can be exceeded then.
            if case .redisErrors = event, exchange(&hasRedisErrors, with: true) { continue }
            events.append((dice.next() % (time + 400), event))
        }
        if focus != .waiting, extra.chance(6) { events.append((extra.next() % (time + 400), .restartBroker)) }
        if focus == .flow || focus == .waiting, !hasRedisErrors, extra.chance(15) {
            events.append(
                (extra.next() % (time + 400), .setLimit(kind: extra.pick(0, 0, 1), limit: extra.pick(1, 2, 3)))
            )
        }
        events.sort { $0.time < $1.time }
        for kind in rules.indices {
            rules[kind].isThrottled = dice.chance(12)
            rules[kind].isFair = dice.chance(20)
        }
    }

    /// The concurrency limits that a worker may apply at that time, and since when all of them count their tasks.
    func limits(of kind: Int, at time: Double) -> (range: ClosedRange<Int>, since: Double) {
        let old = rules[kind].limit ?? .max
        for (start, event) in events where Double(start) <= time {
            guard case .setLimit(kind, let new) = event else { continue }
            // Workers read the rules once a second.
            let known = Double(start) + 1050
            return (time < known ? min(old, new)...max(old, new) : new...new, old == .max ? known : 0)
        }
        return (old...old, 0)
    }

    private mutating func call(_ dice: Dice) -> Call {
        var call = Call(
            number: calls.count,
            kind: dice.pick(0, 0, 0, 1),
            key: dice.pick(0, 0, 0, 1),
            work: dice.chance(focus == .waiting ? 20 : 2) ? 3500 : dice.pick(0, 5, 100, 400),
            retries: dice.chance(12) ? 1 : 0,
            fails: dice.chance(8)
        )
        call.cleanup = dice.pick(0, 0, 150)
        if !rules[call.kind].isAtMostOnce, focus != .waiting {
            // More often than `max_deliveries`.
            if dice.chance(6) {
                call.requeues = Self.maxDeliveries + 1
                call.work = min(call.work, 5)
            }
            if dice.chance(focus == .order ? 20 : 5) { call.crashes = 1 }
        }
        calls.append(call)
        return call
    }

    private mutating func work(_ dice: Dice) -> Event {
        if focus == .identity { return .send(plain(callWithSharedID(dice))) }
        if focus == .order { return .send(plain(call(dice))) }
        if focus == .waiting {
            var single = plain(call(dice))
            single.countdown = dice.chance(15) ? dice.pick(300, 2500) : nil
            return .send(single)
        }
        // Celery's own code continues a Python task's workflow.
        let hasWorkflows = !rules.contains(where: \.isPython)
        if hasWorkflows, dice.chance(12) { return .chain([call(dice), call(dice)]) }
        if hasWorkflows, dice.chance(9) { return .chord([call(dice), call(dice)], body: call(dice)) }
        return .send(
            Single(
                call: call(dice),
                queue: Self.queues[dice.next() % queueCount],
                claims: dice.chance(35),
                countdown: dice.chance(12) ? dice.pick(300, 2500) : nil,
                expires: dice.chance(12) ? dice.pick(50, 300) : nil,
                ignoresResult: dice.chance(6)
            )
        )
    }

    private func plain(_ call: Call) -> Single {
        Single(call: call, queue: Self.queues[0], claims: false, ignoresResult: false)
    }

    /// A task that is sent again as it is or with other arguments, one that replaces itself, or an ordinary one.
    private mutating func callWithSharedID(_ dice: Dice) -> Call {
        let sent = events.compactMap { if case .send(let single) = $0.event { single.call } else { nil } }
        let earlier = sent.isEmpty ? nil : sent[dice.next() % sent.count]
        if let earlier, earlier.requeues + earlier.crashes == 0, dice.chance(25) { return earlier }
        let number = call(dice).number
        if let earlier, dice.chance(35) {
            calls[number].reusedID = earlier.reusedID ?? earlier.number
        } else if dice.chance(35) {
            let replacement = call(dice).number
            calls[replacement].reusedID = number
            calls[number].replacement = replacement
            calls[number].fails = false
            calls[number].retries = dice.pick(0, 1)
        }
        return calls[number]
    }

    private func disturbance(_ dice: Dice) -> Event {
        let worker = dice.next() % workers
        if focus == .order, dice.chance(25) { return .revoke(number: dice.next() % calls.count, terminate: true) }
        switch focus == .flow ? dice.next() % 12 : 7 + dice.next() % 4 {
        case 0, 1, 2: return .revoke(number: dice.next() % calls.count, terminate: dice.chance(50))
        case 3, 4: return .purge(isComplete: dice.chance(60))
        case 5, 6: return .pause(kind: dice.pick(nil, 0, 0), time: 1500)
        case 7: return .crash(worker: worker)
        case 8: return .shutDown(worker: worker)
        case 9: return .loseConnection(worker: worker)
        default: return .redisErrors(time: dice.pick(50, 600))
        }
    }

    var configuration: WorkerConfiguration {
        let queues = Self.queues.prefix(queueCount).map { name in
            var queue = QueueSettings(name: name)
            queue.concurrency = slots
            queue.prefetch = focus == .order ? 4 : slots * 2
            queue.maxDeliveries = Self.maxDeliveries
            if focus == .order { queue.partition = QueueSettings.Partition(exchange: "p", number: 0) }
            return queue
        }
        let tasks = zip(Self.names, rules).map { name, rules in
            var task = TaskSettings(name)
            task.flow.concurrency = rules.limit.map { .on(ConcurrencyLimit($0, key: "key")) }
            task.flow.unique = rules.unique.map {
                .on(
                    Uniqueness(
                        key: ["key"],
                        while: $0,
                        for: $0 == .period ? .milliseconds(Self.period) : .seconds(3600)
                    )
                )
            }
            task.flow.debounce = rules.debounce.map { .on(Debounce(.milliseconds($0), key: "key")) }
            if rules.isRateLimited { task.rateLimit = RateLimit("5/s" as String).map { .on($0) } }
            if rules.isThrottled { task.flow.throttle = .on(Throttle("2/s", name: "both", key: "key")) }
            if rules.isFair { task.flow.fair = .on(Fairness(key: "key")) }
            task.delivery = rules.isAtMostOnce ? .atMostOnce : .atLeastOnce
            task.leased = rules.isLeased
            task.rejectOnWorkerLost = true
            return task
        }
        var configuration = WorkerConfiguration()
        configuration.catalogue = QueueCatalogue(queues: queues, tasks: tasks, defaultQueue: queues[0])
        configuration.consumedQueues = queues
        configuration.worker.leaseDuration = .seconds(6)
        configuration.worker.leaseCheck = .seconds(2)
        return configuration
    }
}
