import ChardEngine

/// The settings, tasks and events of one history, all derived from its seed. Times are milliseconds.
struct Scenario: Sendable {
    struct Rules: Sendable {
        var limit: Int?
        var unique: Uniqueness.Stage?
        var debounce: Int?
        var isRateLimited = false
        var isAtMostOnce = false
    }

    /// One task. Tasks of the same kind and key are duplicates.
    struct Call: Sendable, Codable {
        var number: Int
        var kind: Int
        var key: Int
        var work: Int
        var retries: Int
        var fails: Bool

        var id: String { "00000000-0000-4000-8000-\(String(1_000_000_000_000 + number).dropFirst())" }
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
        case loseConnection(worker: Int)
        case redisErrors(time: Int)
    }

    static let names = ["sim.a", "sim.b"]
    static let queues = ["q", "r"]
    static let period = 4000

    let rules: [Rules]
    let workers: Int
    let slots: Int
    let queueCount: Int
    private(set) var events: [(time: Int, event: Event)] = []
    private(set) var calls: [Call] = []

    init(_ dice: Dice) {
        rules = Self.names.map { _ in
            Rules(
                limit: dice.pick(nil, nil, 1, 1, 2),
                unique: dice.pick(nil, nil, nil, .running, .running, .waiting, .period),
                debounce: dice.pick(nil, nil, nil, 300),
                isRateLimited: dice.chance(10),
                isAtMostOnce: dice.chance(20)
            )
        }
        (workers, slots, queueCount) = (dice.pick(1, 2, 2, 3), dice.pick(1, 2, 4), dice.pick(1, 1, 1, 2))
        var time = 0
        for _ in 0..<dice.pick(3, 4, 6) {
            time += dice.pick(0, 0, 1, 30, 200, 500)
            let event = work(dice)
            events.append((time, event))
        }
        // Workers take a message at once, so a purge at a random time would seldom find one with a claim.
        if dice.chance(10) {
            let single = Single(call: call(dice), queue: Self.queues[0], claims: true, ignoresResult: false)
            events.insert((0, .sendAndPurge(single, isComplete: dice.chance(50))), at: 0)
        }
        var hasRedisErrors = false
        for _ in 0..<dice.pick(0, 1, 1, 2, 3) {
            let event = disturbance(dice)
            // A longer outage lets leases lapse, and the manual says that limits can be exceeded then.
            if case .redisErrors = event, exchange(&hasRedisErrors, with: true) { continue }
            events.append((dice.next() % (time + 400), event))
        }
        events.sort { $0.time < $1.time }
    }

    private mutating func call(_ dice: Dice) -> Call {
        let call = Call(
            number: calls.count,
            kind: dice.pick(0, 0, 0, 1),
            key: dice.pick(0, 0, 0, 1),
            work: dice.chance(2) ? 3500 : dice.pick(0, 5, 100, 400),
            retries: dice.chance(12) ? 1 : 0,
            fails: dice.chance(8)
        )
        calls.append(call)
        return call
    }

    private mutating func work(_ dice: Dice) -> Event {
        if dice.chance(7) { return .chain([call(dice), call(dice)]) }
        if dice.chance(5) { return .chord([call(dice), call(dice)], body: call(dice)) }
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

    private func disturbance(_ dice: Dice) -> Event {
        let worker = dice.next() % workers
        switch dice.next() % 12 {
        case 0, 1, 2: return .revoke(number: dice.next() % calls.count, terminate: dice.chance(30))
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
            (queue.concurrency, queue.prefetch) = (slots, slots * 2)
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
            task.delivery = rules.isAtMostOnce ? .atMostOnce : .atLeastOnce
            return task
        }
        var configuration = WorkerConfiguration()
        configuration.catalogue = QueueCatalogue(queues: queues, tasks: tasks, defaultQueue: queues[0])
        configuration.consumedQueues = queues
        return configuration
    }
}
