import ChardEngine
import ChardIO
import ChardMemory
import ChardTestClock
import Synchronization

/// Plays one scenario on the calling thread. The seed decides every choice, so a history can be repeated.
final class History {
    let world: World
    private var workers: [SimulatedWorker] = []
    private var events: ArraySlice<(time: Int, event: Scenario.Event)>
    private let operations = Counter()
    private let client: Celery
    private let plainClient: Celery

    private final class Counter: Sendable { let value = Atomic(0) }

    init(seed: Int, logger: Logger = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }) {
        world = World(seed: seed, logger: logger)
        events = world.scenario.events[...]
        var plain = MemoryLink.Faults()
        plain.lacksTokens = true
        client = world.celery(MemoryLink(to: world.servers).stores())
        plainClient = world.celery(MemoryLink(to: world.servers, faults: plain).stores(withHolds: false))
    }

    /// Returns the violated invariants.
    func play() throws -> [String] {
        for _ in 0..<world.scenario.workers { try addWorker() }
        let deadline = Invariants(world.scenario, world.ledger.current).deadline + (world.losesConfirms ? 30_000 : 0)
        var problems: [String] = []
        while true {
            try runUntilIdle()
            if isQuiet {
                problems = Invariants(world.scenario, world.ledger.current).ofEnd(world.servers)
                if problems.isEmpty { break }
            }
            guard world.clock.elapsed < deadline else {
                if !isQuiet { problems = ["the work has stalled"] }
                break
            }
            let next = events.first.map { VirtualClock.start + Int64($0.time) * 1000 }
            let times = [next, nextLook, world.clock.nextWakeUp, world.servers.broker { $0.nextDue }]
            world.clock.advance(to: times.compactMap(\.self).min() ?? .max)
        }
        defer { windDown() }
        let waiting = WaitingInvariants(world.scenario, world.ledger.current, losesConfirms: world.losesConfirms)
        return world.ledger.current.problems + problems + waiting.problems
    }

    private var nextLook: Int64? {
        guard let next = workers.map(\.nextLook).min(), next != .distantFuture else { return nil }
        return world.clock.wallTime + max(0, next.nanoseconds(since: world.clock.now)) / 1000 + 1
    }

    private var isQuiet: Bool {
        events.isEmpty && operations.value.load(ordering: .relaxed) == 0
            && world.servers.broker { $0.delayed.isEmpty && $0.ready.allSatisfy { !Self.holdsTasks($0.queue) } }
            && workers.allSatisfy { $0.isGone || $0.isIdle }
    }

    /// A count of starts from an outage of Redis stays until it expires, if the next start is counted in Redis again.
    private static func holdsTasks(_ queue: String) -> Bool {
        !queue.hasSuffix(".dead") && !queue.hasPrefix("chard.starts.")
    }

    /// Interleaves jobs, workers, connections and events at random until only time can make progress.
    private func runUntilIdle() throws {
        let dice = world.dice
        let clock = world.clock
        world.servers.broker { $0.advance(to: clock.wallTime) }
        while true {
            var hasMoved = false
            if let next = events.first, Double(next.time) <= clock.elapsed {
                hasMoved = true
                if dice.chance(40) { try perform(events.removeFirst().event) }
            }
            // A random number of steps each, at least one.
            while clock.step(choice: dice.next()) {
                hasMoved = true
                clock.tick()
                if dice.chance(20) { break }
            }
            let offset = dice.next()
            for index in workers.indices {
                let worker = workers[(index + offset % workers.count) % workers.count]
                while worker.engine.step() {
                    hasMoved = true
                    clock.tick()
                    if dice.chance(30) { break }
                }
                // A partition's queue has a single active consumer.
                let isServed = world.scenario.focus != .order || workers.first { !$0.isGone } === worker
                if worker.exchange(isServed: isServed) { hasMoved = true }
            }
            // A look at the prefetched messages may have started a job.
            guard hasMoved || clock.step(choice: 0) else { return }
            clock.tick()
        }
    }

    /// Lets all Swift tasks end, so that thousands of histories leave nothing behind.
    private func windDown() {
        events = []
        for worker in workers { worker.disconnect() }
        for _ in 0..<200 {
            try? runUntilIdle()
            guard let next = world.clock.nextWakeUp else { return }
            world.clock.advance(to: next)
        }
    }

    // MARK: Events

    private func addWorker() throws { workers.append(try SimulatedWorker(workers.count, world)) }

    private func running(_ index: Int) -> SimulatedWorker {
        workers.filter(\.isRunning)[index]
    }

    private func perform(_ event: Scenario.Event) throws {
        let clock = world.clock
        let client = client
        switch event {
        case .send(let single): send(single)
        case .chain(let calls): send(try chain(calls.map { try $0.signature }), of: calls)
        case .chord(let header, let body):
            send(chord(try header.map { try $0.signature }, try body.signature), of: header + [body])
        case .revoke(let number, let terminate): revoke(world.scenario.calls[number], terminate: terminate)
        case .purge(let isComplete): purge(isComplete: isComplete)
        case .sendAndPurge(let single, let isComplete):
            send(single)
            while clock.step(choice: 0) { clock.tick() }
            purge(isComplete: isComplete)
        case .pause(let kind, let time):
            operate {
                let pause = kind.map { Pause(task: Scenario.names[$0]) } ?? Pause(queue: Scenario.queues[0])
                try await FlowControl(client).pause(pause)
                try await clock.sleep(for: .milliseconds(time))
                try await FlowControl(client).resume(pause.id)
            }
        case .crash(let index):
            running(index).crash()
            try addWorker()
        case .shutDown(let index):
            running(index).shutDown()
            try addWorker()
        case .addWorker: try addWorker()
        case .loseConnection(let index): running(index).loseConnection()
        case .restartBroker: for worker in workers where worker.isRunning { worker.loseConnection() }
        case .setLimit(let kind, let limit):
            operate {
                try await FlowControl(client).set(Scenario.names[kind], to: "concurrency: {limit: \(limit), key: key}")
            }
        case .redisErrors(let time): world.redisFailsUntil.store(Int(clock.elapsed) + time, ordering: .relaxed)
        }
    }

    private func purge(isComplete: Bool) {
        _ = world.servers.broker { $0.purge(Scenario.queues[0]) }
        operate { [world, client] in
            if isComplete { _ = try await FlowControl(client).purgeParked(of: Scenario.queues[0]) }
            world.ledger.update { $0.purges.append((world.clock.elapsed, isComplete)) }
        }
    }

    private func send(_ single: Scenario.Single) {
        let ledger = world.ledger
        let time = world.clock.elapsed
        let call = single.call
        let client = single.claims ? client : plainClient
        operate {
            var options = SendOptions(queue: single.queue)
            options.id = call.id
            options.ignoreResult = single.ignoresResult
            options.countdown = single.countdown.map { .milliseconds($0) }
            options.expires = single.expires.map { .milliseconds($0) }
            ledger.update { $0.submissions[call.number] = Ledger.Submission(time: time, id: call.id, single: single) }
            ledger.update { $0.sends[call.number, default: 0] += 1 }
            let id = try await client.send(call.name, kwargs: call.kwargs, options).id
            ledger.update { $0.submissions[call.number]?.id = id }
        }
    }

    private func send(_ signature: Signature, of calls: [Scenario.Call]) {
        world.ledger.update { [time = world.clock.elapsed] state in
            for call in calls {
                state.submissions[call.number] = .init(time: time, id: call.id, workflow: calls.map(\.number))
            }
        }
        operate { [plainClient] in try await plainClient.send(signature) }
    }

    /// As the `revoke` command does: workers learn of it, and a task that is not running gets its state at once.
    private func revoke(_ call: Scenario.Call, terminate: Bool) {
        let isRunning = world.ledger.update { state in
            state.revoked.insert(call.number)
            return state.runs.contains { $0.call.number == call.number && $0.settled == nil }
        }
        for worker in workers where !worker.isGone { worker.engine.revoke([call.id], terminate: terminate) }
        world.servers.results { state in
            guard !isRunning, state.documents[call.id]?.status.isReady != true else { return }
            let exception = JSONWriter.bytes(ExceptionRecord.taskRevoked("revoked").value)
            state.store(ResultDocument(taskID: call.id, status: .revoked, result: exception))
        }
    }

    private func operate(_ operation: @escaping @Sendable () async throws -> Void) {
        operations.value.add(1, ordering: .relaxed)
        world.clock.spawn { [operations, ledger = world.ledger] in
            do { try await operation() } catch { ledger.update { $0.problems.append("an operation failed: \(error)") } }
            operations.value.subtract(1, ordering: .relaxed)
        }
    }
}

extension SimulatedWorker {
    fileprivate var isRunning: Bool { if case .running = phase { true } else { false } }
}
