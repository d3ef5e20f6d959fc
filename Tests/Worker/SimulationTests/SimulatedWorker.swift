import ChardMemory
import ChardTestClock
import Synchronization

@testable import ChardEngine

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
    private let code: SimulatedCode
    private let keeping: [Task<Void, Never>]
    private var unacknowledged: [UInt64: (lane: Int, entry: MemoryQueues.Entry)] = [:]
    /// Their results are stored, and the broker has not had them yet.
    private var answers: [Engine.Answer] = []
    private var tag: UInt64 = 0

    init(_ number: Int, _ world: World) throws {
        (self.number, self.world) = (number, world)
        link = world.link()
        let stores = link.stores(withLeases: true)
        let (celery, code) = (world.celery(stores), SimulatedCode(worker: number, world))
        let (ledger, clock) = (world.ledger, world.clock)
        self.code = code
        @Sendable func body(_ task: some SimulatedTask, _ context: TaskContext) async throws -> Int {
            switch try await code.run(task.call, attempt: context.retries) {
            case .value(let number): return number
            case .failure(let exception): throw exception
            case .retry(let delay): throw context.retry(after: delay)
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
        engine.revoke(ledger.current.revoked.sorted().map { world.scenario.calls[$0].id }, terminate: false)
        let hasLeases = world.scenario.rules.contains(where: \.isLeased)
        keeping = [clock.spawn { await engine.keepFlow() }, clock.spawn { if hasLeases { await engine.keepLeases() } }]
    }

    var isGone: Bool { if case .gone = phase { true } else { false } }
    var isIdle: Bool { unacknowledged.isEmpty && answers.isEmpty && engine.isIdle && !engine.hasRuns }

    /// One turn of the connection. Returns whether anything moved.
    func exchange(isServed: Bool) -> Bool {
        guard !isGone else { return false }
        let sent = Swift.exchange(&answers, with: [])
        for answer in sent {
            guard let entry = unacknowledged.removeValue(forKey: answer.tag)?.entry else {
                world.ledger.update { $0.problems.append("a message was answered twice") }
                continue
            }
            if answer.requeues { world.servers.broker { $0.requeue(entry) } }
            // The broker's confirmation takes no time here. The manual describes what a crash before it can do.
            if let receipt = answer.receipt { world.servers.results { $0.receipts[receipt] = nil } }
            engine.cleanUp(answer.cleanup, isConfirmed: true)
        }
        let output = engine.takeOutput()
        for document in output.documents { world.servers.results { $0.store(document) } }
        for receipt in output.receipts { world.servers.results { $0.receipts[receipt] = world.servers.now } }
        for document in output.documents where document.status == .success {
            world.ledger.update { $0.stored[document.taskID] = $0.stored[document.taskID] ?? world.clock.elapsed }
        }
        answers = output.answers
        if !sent.isEmpty || !answers.isEmpty || !output.documents.isEmpty { return true }
        guard case .draining(let end) = phase else { return isServed && deliver() }
        if world.clock.elapsed >= end { engine.interrupt() }
        if engine.isIdle, !engine.hasRuns { disconnect() }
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
        for answer in answers { engine.cleanUp(answer.cleanup, isConfirmed: false) }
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
        code.isOver.store(true, ordering: .relaxed)
        link.servers = MemoryServers(clock: world.clock)
        loseConnection()
        engine.drain()
        engine.interrupt()
        for task in keeping { task.cancel() }
    }
}
