import ChardIO
import ChardMemory
import ChardTestClock
import Synchronization

@testable import ChardEngine

/// The real engine with its consumers and acknowledgements, on a ``SimulatedConnection``.
final class SimulatedWorker {
    enum Phase {
        case running
        case draining(until: Double)
        case gone
    }

    let engine: Engine
    private(set) var phase = Phase.running
    private let number: Int
    private let world: World
    private let link: MemoryLink
    private let code: SimulatedCode
    private let keeping: [Task<Void, Never>]
    private let connection: SimulatedConnection
    private let acknowledgements: Acknowledgements
    private let consumers: ConsumerDriver
    /// When it next asks the broker to confirm its acknowledgements. Their spacing costs no simulated time.
    private var pingTime = MonotonicTime(nanoseconds: 0)
    private var consumed: [String] = []
    /// When its engine wants to look at the prefetched messages again.
    private(set) var nextLook = MonotonicTime.distantFuture

    init(_ number: Int, _ world: World) throws {
        self.number = number
        self.world = world
        link = world.link()
        var stores = link.stores(withLeases: true)
        stores.runRecords = MemoryRunRecords(link: link)
        let celery = world.celery(stores)
        let code = SimulatedCode(worker: number, world)
        let ledger = world.ledger
        let clock = world.clock
        self.code = code
        @Sendable func body(_ task: some SimulatedTask, _ context: TaskContext) async throws -> Int {
            switch try await code.run(task.call, attempt: context.retries) {
            case .value(let number): return number
            case .failure(let exception): throw exception
            case .retry(let delay):
                let attempt = Ledger.Attempt(id: context.id, retries: context.retries)
                ledger.update { $0.retrying[attempt] = (number, context.run.delivery.frame.deliveryTag) }
                throw context.retry(after: delay)
            case .replace(let call): throw TaskReplaced(signature: try call.signature)
            case .requeue: throw TaskRejected("not now", requeue: true)
            case .crash: throw TaskCrashed(reason: "killed")
            }
        }
        celery.register(TaskA.self) { try await body($0, $1) }
        celery.register(TaskB.self) { try await body($0, $1) }
        let python = SimulatedPython(celery, stores.results, code)
        for (name, rules) in zip(Scenario.names, world.scenario.rules) where rules.isPython { python.register(name) }
        var options = Engine.Options()
        options.python = python
        options.isStepped = true
        options.ended = { id, _ in
            ledger.update { state in
                let index = state.runs.firstIndex { $0.worker == number && $0.settled == nil && $0.call.id == id }
                if let index { state.runs[index].settled = clock.elapsed }
            }
        }
        let engine = try Engine(
            celery,
            queues: celery.configuration.consumedQueues,
            nodename: "w@\(number)",
            options: options
        )
        self.engine = engine
        connection = SimulatedConnection(world.servers)
        connection.runHolder = engine.runHolder
        acknowledgements = engine.makeAcknowledgements()
        consumers = engine.makeConsumers(acknowledgements)
        connection.onProblem = { problem in ledger.update { $0.problems.append(problem) } }
        connection.onAcknowledge = { entry, tag in
            let problems = Invariants(world.scenario, ledger.current).ofAcknowledgement(of: entry, tag, by: number)
            ledger.update { $0.problems += problems }
        }
        engine.revoke(ledger.current.revoked.sorted().map { world.scenario.calls[$0].id }, terminate: false)
        let hasLeases = world.scenario.rules.contains(where: \.isLeased)
        let hasRecords = world.scenario.rules.contains(where: \.isAtMostOnce)
        keeping = [
            clock.spawn { await engine.keepFlow() },
            clock.spawn { if hasLeases { await engine.keepLeases() } },
            clock.spawn { if hasRecords { await engine.keepRecords { _ in false } } },
        ]
        try consumers.serveAll(on: connection)
    }

    var isGone: Bool { if case .gone = phase { true } else { false } }
    var isIdle: Bool { connection.isIdle && engine.isIdle && !engine.hasRuns }

    /// One turn of the connection. Returns whether anything moved.
    func exchange(isServed: Bool) -> Bool {
        guard !isGone else {
            // Lets the tasks end that wait for a confirmation.
            let hadRequests = carryOutRequests()
            let starts = engine.takeItems().items.compactMap(\.start)
            for start in starts { start(false) }
            return hadRequests || !starts.isEmpty
        }
        // The broker's replies take no time here. The manual describes what a crash before them can do.
        let replies = connection.transmit()
        for reply in replies ?? [] { acknowledgements.received(reply) }
        for receipt in Swift.exchange(&acknowledgements.confirmedReceipts, with: []) {
            world.servers.results { $0.receipts[receipt] = nil }
        }
        let hadRequests = carryOutRequests()
        let (documents, items) = engine.takeItems()
        for document in documents { world.servers.results { $0.store(document) } }
        for receipt in items.compactMap(\.receipt) {
            world.servers.results { $0.receipts[receipt] = world.servers.now }
        }
        for document in documents where document.status == .success {
            world.ledger.update { $0.stored[document.taskID] = $0.stored[document.taskID] ?? world.clock.elapsed }
        }
        send(items)
        register(connection.consumers.filter { $0.source == .queue }.map(\.queue))
        if answerFetches() || hadRequests || replies != nil || !items.isEmpty { return true }
        nextLook = engine.lookAtWaiting()
        guard case .draining(let end) = phase else { return engine.hasRequests || isServed && deliver() }
        if world.clock.elapsed >= end { engine.interrupt() }
        if engine.isIdle, !engine.hasRuns { exit() }
        return isGone
    }

    private func carryOutRequests() -> Bool {
        let requests = engine.takeRequests()
        for request in requests { try? consumers.carryOut(request, on: isGone ? nil : connection) }
        return !requests.isEmpty
    }

    private func send(_ items: [Outbox.Item]) {
        _ = acknowledgements.add(items, on: connection)
        writeRecords()
        try? acknowledgements.flush(on: connection)
        pingTime = pingTime.advanced(by: .seconds(1))
        _ = try? acknowledgements.confirm(on: connection, now: pingTime) { _ in true }
    }

    /// Does what `RecordWriter` does. The reply takes no time.
    private func writeRecords() {
        guard !world.hasLeases else { return }
        let holder = engine.runHolder
        let servers = link.servers
        let ended = Swift.exchange(&acknowledgements.endedRecords, with: [])
        servers.results { $0.runs.delete(ended, of: holder) }

        let items = acknowledgements.takeUnrecorded()
        let starts = items.compactMap { item in item.record.map { (record: $0, isValid: item.isChannelChecked) } }
        let isWritten = servers.results { [now = servers.now] in $0.start(starts, of: holder, now: now) }
        acknowledgements.recorded(items, isWritten ? .done : .contested)
    }

    /// Lets the broker count the consumers that are open now.
    private func register(_ queues: [String]) {
        guard queues != consumed else { return }
        world.servers.broker { [consumed] broker in
            for queue in consumed { broker.routing.queues[queue]? -= 1 }
            for queue in queues { broker.routing.queues[queue, default: 0] += 1 }
        }
        consumed = queues
    }

    private func answerFetches() -> Bool {
        let fetches = connection.takeFetches()
        for fetch in fetches {
            guard let entry = world.servers.broker({ $0.take(from: fetch.queue) }) else {
                engine.fetchedNothing(fetch.id)
                continue
            }
            deliver(entry, lane: fetch.lane, to: nil, origin: .fetch(id: fetch.id))
        }
        return !fetches.isEmpty
    }

    private func deliver() -> Bool {
        guard world.servers.broker({ !$0.ready.isEmpty }) else { return false }
        var hasDelivered = false
        // The memory broker keeps due messages in their queue, so the delay queue's consumer must get them first.
        for source in [SimulatedConnection.Consumer.Source.delays, .queue] {
            let origin = source == .queue ? .queue : world.dueOrigin
            for consumer in connection.consumers where consumer.source == source {
                while connection.hasRoom(consumer),
                    let entry = world.servers.broker({
                        source == .queue ? $0.take(from: consumer.queue) : $0.takeDue(from: consumer.queue)
                    })
                {
                    deliver(entry, lane: consumer.lane, to: consumer, origin: origin)
                    hasDelivered = true
                    if world.dice.chance(50) { return true }
                }
            }
        }
        return hasDelivered
    }

    private func deliver(
        _ entry: MemoryQueues.Entry,
        lane: Int,
        to consumer: SimulatedConnection.Consumer?,
        origin: BrokerDelivery.Origin
    ) {
        world.logger.debug(
            "worker \(number) gets \(Ledger.Attempt(entry.message).id) from \(entry.queue) at \(world.clock.elapsed)"
        )
        let tag = connection.deliver(entry, lane: lane, to: consumer, origin: origin)
        acknowledgements.trackers[lane].received(tag)
        engine.deliver(entry.message, redelivered: entry.isRedelivered, origin: origin, tag: tag, lane: lane)
    }

    func loseConnection() {
        connection.close()
        consumers.forgetChannels()
        engine.connectionLost()
        send([])
        if !isGone { try? consumers.serveAll(on: connection) }
    }

    func shutDown() {
        phase = .draining(until: world.clock.elapsed + 200)
        engine.drain()
        // Wakes the simulation when the grace period ends.
        world.clock.spawn { [clock = world.clock] in try? await clock.sleep(for: .milliseconds(201)) }
    }

    /// Code that the shutdown no longer waits for ends with the process.
    private func exit() {
        let now = world.clock.elapsed
        world.ledger.update { state in
            for (index, run) in state.runs.enumerated() where run.worker == number {
                state.runs[index].end = run.end ?? now
            }
        }
        disconnect()
    }

    func crash() {
        let now = world.clock.elapsed
        world.ledger.update { state in
            for (index, run) in state.runs.enumerated() where run.worker == number {
                state.runs[index].end = run.end ?? now
                state.runs[index].settled = run.settled ?? now
            }
        }
        disconnect()
    }

    /// From now on the engine works on servers of its own, so that its Swift tasks end and nobody notices.
    func disconnect() {
        guard !isGone else { return }
        phase = .gone
        nextLook = .distantFuture
        register([])
        code.isOver.store(true, ordering: .relaxed)
        link.servers = MemoryServers(clock: world.clock)
        loseConnection()
        engine.drain()
        engine.interrupt()
        for task in keeping { task.cancel() }
    }
}
