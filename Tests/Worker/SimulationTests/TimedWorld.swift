import ChardIO
import ChardTestClock
import ChardTestSettings
import ChardTestWaiting
import Synchronization

@testable import ChardConfig
@testable import ChardEngine
@testable import ChardMemory
@testable import ChardSettings

struct TimedTask: CeleryTask {
    typealias Output = Int
    static let name = "timed"
    /// How long it runs, in seconds.
    var work = 0
    var retries = 0
    /// Only for keys.
    var x: CeleryValue?
    var cost: CeleryValue?
    /// More work, in milliseconds.
    var milliseconds: Int?
    /// Its first attempt throws `Throttled` with this many seconds.
    var throttledFor: Int?
}

/// Has no rules.
struct PlainTask: CeleryTask {
    typealias Output = Int
    static let name = "plain"
    var work = 0
}

/// Real engines without faults or random choices, on which nothing takes time but a sleep. Times are milliseconds.
///
/// Its broker ignores the prefetch and all answers, and counts one consumer for each queue.
final class TimedWorld {
    private struct Worker {
        let engine: Engine
        let link: MemoryLink
        let connection: SimulatedConnection
        let consumers: ConsumerDriver
        let loops: [Task<Void, Never>]
    }

    private final class Record: Sendable {
        let starts = Mutex<[Double]>([])
        let labels = Mutex<[String]>([])
        let interruptions = Atomic(0)
        let losesConfirm = Atomic(false)
        let published = Atomic(0)
        let storeCalls = Atomic(0)
    }

    let clock = VirtualClock()
    let log = Tally<String>()
    /// Only for a world with one worker.
    let alarm = SimulatedAlarm()
    /// While it is set, the workers' connections do nothing, and a test can take their output itself.
    var isBrokerStalled = false
    private let hasLeases: Bool
    private let hasRedis: Bool
    private let server: ServerTurnTests.Server?
    private let latency: Dice?
    private let servers: MemoryServers
    private let configuration: WorkerConfiguration
    private let record = Record()
    private var workers: [Worker] = []
    private var tag: UInt64 = 0
    private var nextLook = MonotonicTime.distantFuture

    /// When each attempt began.
    var starts: [Double] { record.starts.withLock { $0 } }
    /// The `x` of each attempt, where that is a string.
    var labels: [String] { record.labels.withLock { $0 } }
    /// The attempts that were told to stop.
    var interruptions: Int { record.interruptions.load(ordering: .relaxed) }
    /// How many messages the workers have published.
    var published: Int { record.published.load(ordering: .relaxed) }
    /// How many requests the workers have made to Redis. Each is counted on its way there and back.
    var storeRequests: Int { record.storeCalls.load(ordering: .relaxed) / 2 }
    var engine: Engine { workers[0].engine }
    /// The states that workers have stored.
    private(set) var states: [TaskState] = []

    /// - Parameters:
    ///   - slots: Of each worker. Nil for the default.
    ///   - fair: The queue's rule.
    ///   - partitions: How many partitions there are beside it. Their names are `p.0`, `p.1` and so on.
    ///   - hasRedis: Whether workers have a store for flow control.
    ///   - latency: If given, it chooses 1 or 30 ms for each request of a worker, and for each reply.
    ///   - hasLeases: Whether early acknowledgements must be confirmed, which the test then does.
    ///   - server: A server with bounded calls, whose tasks each worker registers.
    init(
        slots: Int? = nil,
        maxPriority: Int? = nil,
        fair: Fairness? = nil,
        arguments: [String: QueueArgument] = [:],
        partitions: Int = 0,
        hasRedis: Bool = true,
        latency: Dice? = nil,
        hasLeases: Bool = false,
        server: ServerTurnTests.Server? = nil,
        _ change: (inout TaskSettings, inout WorkerConfiguration) -> Void = { _, _ in }
    ) throws {
        self.latency = latency
        self.hasLeases = hasLeases
        self.hasRedis = hasRedis
        self.server = server
        var task = TaskSettings(TimedTask.name)
        var queue = QueueSettings(name: "q")
        var configuration = WorkerConfiguration()
        queue.retry.jitter = false
        queue.maxPriority = maxPriority
        queue.fair = fair
        queue.concurrency = slots ?? queue.concurrency
        queue.arguments = arguments
        change(&task, &configuration)
        configuration.consumedQueues = [queue]
        for number in 0..<partitions {
            var partition = QueueSettings(name: "p.\(number)")
            partition.concurrency = 1
            partition.partition = .init(exchange: "p", number: number)
            configuration.consumedQueues.append(partition)
        }
        configuration.catalogue = QueueCatalogue(
            queues: configuration.consumedQueues,
            tasks: [task],
            defaultQueue: queue
        )
        self.configuration = configuration
        servers = MemoryServers(clock: clock)
        try addWorker()
    }

    deinit {
        while !workers.isEmpty { crash() }
        run(until: Int(clock.elapsed))
    }

    func addWorker(only names: Set<String>? = nil) throws {
        var faults = MemoryLink.Faults()
        faults.hasLeases = hasLeases
        faults.redis = { [record] in record.storeCalls.add(1, ordering: .relaxed) }
        faults.published = { [record] _ in
            record.published.add(1, ordering: .relaxed)
            guard record.losesConfirm.exchange(false, ordering: .relaxed) else { return nil }
            return BrokerError(kind: .timedOut, attempt: "publishing", reason: "the confirm was lost")
        }
        if let latency {
            faults.latency = { [clock] in try? await clock.sleep(for: .milliseconds(latency.pick(1, 30))) }
        }
        let link = MemoryLink(to: servers, faults: faults)
        let celery = celery(link, isBehindAlarm: true)
        celery.register(TimedTask.self) { [clock, record] task, context in
            record.starts.withLock { $0.append(clock.elapsed) }
            if let label = task.x?.stringValue { record.labels.withLock { $0.append(label) } }
            if let time = task.throttledFor, context.run.message.retries == 0 { throw Throttled(.seconds(time)) }
            if let time = task.milliseconds { try await clock.sleep(for: .milliseconds(time)) }
            if context.retries < task.retries { throw context.retry() }
            do {
                if task.work > 0 { try await clock.sleep(for: .seconds(task.work)) }
            } catch {
                record.interruptions.add(1, ordering: .relaxed)
                // Slow cleanup, so that only the hard time limit ends the attempt.
                await clock.spawn { try? await clock.sleep(for: .seconds(task.work)) }.value
            }
            return 0
        }
        celery.register(PlainTask.self) { [clock, record] task, _ in
            record.labels.withLock { $0.append("plain") }
            if task.work > 0 { try await clock.sleep(for: .seconds(task.work)) }
            return 0
        }
        server?.register(in: celery, clock)
        var options = Engine.Options()
        options.isStepped = true
        let queues = configuration.consumedQueues.filter { names?.contains($0.name) ?? true }
        let engine = try Engine(celery, queues: queues, nodename: "w@\(tag)", options: options)
        let loops = [clock.spawn { await engine.keepFlow() }, clock.spawn { await engine.keepLeases() }]
        let connection = SimulatedConnection(servers)
        let consumers = engine.makeConsumers(engine.makeAcknowledgements())
        try consumers.serveAll(on: connection)
        workers.append(Worker(engine: engine, link: link, connection: connection, consumers: consumers, loops: loops))
    }

    /// The newest worker gets the next messages, instead of the oldest.
    func reverseWorkers() { workers.reverse() }

    /// Cuts the oldest worker off from the servers for good.
    func crash() {
        let worker = workers.removeFirst()
        worker.link.servers = MemoryServers(clock: clock)
        for loop in worker.loops { loop.cancel() }
    }

    /// The next message that a worker publishes arrives, but is not confirmed.
    func loseNextConfirm() { record.losesConfirm.store(true, ordering: .relaxed) }

    /// Runs a client's operation now. If it fails, the task that the test expects is missing.
    func perform(_ operation: @escaping @Sendable (Celery) async throws -> Void) {
        let client = celery(MemoryLink(to: servers))
        clock.spawn { try? await operation(client) }
        settle()
    }

    func send(_ task: TimedTask = TimedTask(), _ options: SendOptions = SendOptions()) {
        perform { try await $0.send(task, options) }
    }

    func send(plain task: PlainTask, _ options: SendOptions = SendOptions()) {
        perform { try await $0.send(task, options) }
    }

    /// The number of ready messages in the queues whose names start like this.
    func count(in prefix: String) -> Int { servers.broker { $0.ready.count { $0.queue.hasPrefix(prefix) } } }

    /// Stops the oldest worker gracefully.
    func shutDown() {
        let engine = engine
        engine.drain()
        servers.broker { $0.routing.assumesWorkers = false }
        servers.broker { $0.routing.queues["q"] = 0 }
        clock.spawn { await engine.returnWaitingTasks() }
        settle()
    }

    /// Cancels the oldest worker's consumer of the queue, which then has none.
    func cancelConsumer() {
        servers.broker { $0.routing.assumesWorkers = false }
        servers.broker { $0.routing.queues["q"] = 0 }
        clock.spawn { [engine] in await engine.cancelConsumer(lane: 0) }
        settle()
    }

    /// The queue rejects messages beyond this length.
    func limitQueue(to length: Int32) {
        var queue = QueueSettings(name: "q")
        queue.arguments = ["x-overflow": .string("reject-publish"), "x-max-length": .integer(length)]
        servers.broker { $0.routing.declare(queue) }
    }

    /// Sets from how many lines a key gets no holding queue, without the reserve and with it.
    func limitLines(to maxLines: (Int, Int)) { servers.holds { $0.maxLines = maxLines } }

    func state(of id: String) -> TaskState? { servers.results { $0.documents[id]?.status } }

    func run(until time: Int) {
        let end = VirtualClock.start + Int64(time) * 1000
        settle()
        while clock.wallTime < end {
            let look =
                nextLook == .distantFuture
                ? end : clock.wallTime + max(1000, nextLook.nanoseconds(since: clock.now)) / 1000
            clock.advance(to: min(end, look, clock.nextWakeUp ?? end, servers.broker { $0.nextDue } ?? end))
            settle()
        }
    }

    private func celery(_ link: MemoryLink, isBehindAlarm: Bool = false) -> Celery {
        var stores = link.stores(withHolds: hasRedis, withLeases: true)
        if isBehindAlarm { stores.broker = SimulatedAlarm.BlockingBroker(base: MemoryBroker(link: link), alarm: alarm) }
        return Celery(configuration: configuration, logger: .telling(log), stores: stores)
    }

    private func settle() {
        servers.broker { $0.advance(to: clock.wallTime) }
        repeat {
            while clock.step(choice: 0) || workers.contains(where: { $0.engine.step() || exchange($0) }) {}
            nextLook = workers.map { $0.engine.lookAtWaiting() }.min() ?? .distantFuture
        } while clock.step(choice: 0)
    }

    /// One turn of a worker's connection. Returns whether anything moved.
    private func exchange(_ worker: Worker) -> Bool {
        guard !isBrokerStalled else { return false }
        let engine = worker.engine
        let requests = engine.takeRequests()
        for request in requests { try? worker.consumers.carryOut(request, on: worker.connection) }
        let output = engine.takeOutput()
        for document in output.documents { servers.results { $0.store(document) } }
        states += output.documents.map(\.status)
        for answer in output.answers { engine.cleanUp(answer.cleanup, isConfirmed: true) }
        let fetches = worker.connection.takeFetches()
        for fetch in fetches {
            guard let entry = servers.broker({ $0.take(from: fetch.queue) }) else {
                engine.fetchedNothing(fetch.id)
                continue
            }
            tag += 1
            engine.deliver(entry.message, redelivered: false, origin: .fetch(id: fetch.id), tag: tag, lane: fetch.lane)
        }
        for consumer in worker.connection.consumers where consumer.source == .queue {
            guard let entry = servers.broker({ $0.take(from: consumer.queue) }) else { continue }
            tag += 1
            let origin: BrokerDelivery.Origin = entry.isDue ? .due : .queue
            engine.deliver(entry.message, redelivered: false, origin: origin, tag: tag, lane: consumer.lane)
            // The test confirms the acknowledgement.
            isBrokerStalled = hasLeases
            return true
        }
        return !requests.isEmpty || !output.documents.isEmpty || !output.answers.isEmpty || !fetches.isEmpty
    }
}
