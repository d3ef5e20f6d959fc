import ChardEngine
import ChardMemory
import Synchronization

/// The real engine, and the broker's side of its connection.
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
    private let life = Life()
    private let keeping: Task<Void, Never>
    private var unacknowledged: [UInt64: (lane: Int, entry: MemoryBroker.Entry)] = [:]
    /// Their results are stored, and the broker has not had them yet.
    private var answers: [Engine.Answer] = []
    private var tag: UInt64 = 0

    private final class Life: Sendable { let isOver = Atomic(false) }

    init(_ number: Int, _ world: World) throws {
        (self.number, self.world) = (number, world)
        link = world.link()
        let celery = world.celery(link.stores())
        let (ledger, clock, life) = (world.ledger, world.clock, life)
        @Sendable func body(_ task: some SimulatedTask, _ context: TaskContext) async throws -> Int {
            guard !life.isOver.load(ordering: .relaxed) else { return -1 }
            let call = task.call
            let index = ledger.update { state in
                state.runs.append(
                    .init(call: call, attempt: context.retries, worker: number, start: clock.elapsed, context: context)
                )
                state.problems += Invariants(world.scenario, state).ofStart()
                return state.runs.count - 1
            }
            defer {
                ledger.update {
                    ($0.runs[index].end, $0.runs[index].context) = ($0.runs[index].end ?? clock.elapsed, nil)
                }
            }
            if call.work > 0 { try await clock.sleep(for: .milliseconds(call.work)) }
            if context.retries < call.retries { throw context.retry(after: .milliseconds(call.number % 2 * 2500)) }
            if call.fails {
                throw ExceptionRecord(module: "builtins", type: "ValueError", message: [.int(call.number)])
            }
            return call.number
        }
        celery.register(TaskA.self) { try await body($0, $1) }
        celery.register(TaskB.self) { try await body($0, $1) }
        var options = Engine.Options()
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
        engine.revoke(ledger.current.revoked.sorted().map { world.scenario.calls[$0].id }, terminate: false)
        keeping = clock.spawn { await engine.keepFlow() }
    }

    var isGone: Bool { if case .gone = phase { true } else { false } }
    var isIdle: Bool { unacknowledged.isEmpty && answers.isEmpty && engine.isIdle }

    /// One turn of the connection. Returns whether anything moved.
    func exchange() -> Bool {
        guard !isGone else { return false }
        let sent = Swift.exchange(&answers, with: [])
        for answer in sent {
            guard let entry = unacknowledged.removeValue(forKey: answer.tag)?.entry else {
                world.ledger.update { $0.problems.append("a message was answered twice") }
                continue
            }
            if answer.requeues { world.servers.broker { $0.requeue(entry) } }
        }
        let output = engine.takeOutput()
        for document in output.documents { world.servers.results { $0.store(document) } }
        answers = output.answers
        if !sent.isEmpty || !answers.isEmpty || !output.documents.isEmpty { return true }
        guard case .draining(let end) = phase else { return deliver() }
        if world.clock.elapsed >= end { engine.interrupt() }
        if engine.isIdle { disconnect() }
        return isGone
    }

    private func deliver() -> Bool {
        guard world.servers.broker({ !$0.ready.isEmpty }) else { return false }
        var hasDelivered = false
        for consumer in engine.consumers {
            for queue in consumer.queues {
                while unacknowledged.values.count(where: { $0.entry.queue == queue }) < consumer.prefetch,
                    let entry = world.servers.broker({ $0.take(from: queue) })
                {
                    tag += 1
                    unacknowledged[tag] = (consumer.lane, entry)
                    engine.deliver(entry.message, redelivered: entry.isRedelivered, tag: tag, lane: consumer.lane)
                    hasDelivered = true
                    if world.dice.chance(50) { return true }
                }
            }
        }
        return hasDelivered
    }

    func loseConnection() {
        for (_, delivery) in unacknowledged.sorted(by: { $0.key < $1.key }) {
            world.servers.broker { $0.requeue(delivery.entry) }
        }
        (unacknowledged, answers) = ([:], [])
        engine.connectionLost()
    }

    func shutDown() {
        phase = .draining(until: world.clock.elapsed + 200)
        engine.drain()
        // Wakes the simulation when the grace period ends.
        world.clock.spawn { [clock = world.clock] in try? await clock.sleep(for: .milliseconds(201)) }
    }

    func crash() {
        let (now, rules) = (world.clock.elapsed, world.scenario.rules)
        world.ledger.update { state in
            for (index, run) in state.runs.enumerated() where run.worker == number {
                (state.runs[index].end, state.runs[index].settled) = (run.end ?? now, run.settled ?? now)
                // Its result may still be on its way to the store.
                if rules[run.call.kind].isAtMostOnce, run.settled ?? now > now - 1 {
                    state.lost.insert(run.call.number)
                }
            }
        }
        disconnect()
    }

    /// From now on the engine works on servers of its own, so that its Swift tasks end and nobody notices.
    func disconnect() {
        guard !isGone else { return }
        phase = .gone
        life.isOver.store(true, ordering: .relaxed)
        link.servers = MemoryServers(clock: world.clock)
        loseConnection()
        engine.drain()
        engine.interrupt()
        keeping.cancel()
    }
}
