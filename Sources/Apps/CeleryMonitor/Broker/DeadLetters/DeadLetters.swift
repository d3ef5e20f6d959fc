import CeleryWorker
import ChardDeadLetters
import ChardHistory
import ChardIO
import ChardMonitorModel
import ChardRabbitMQ
import Logging
import Synchronization

/// The messages that could not be run: reads them without taking them away, requeues and drops them.
///
/// A reader takes messages without acknowledging them and closes its channel, upon which the broker puts them back to
/// their places. That happens at most every few seconds, however many look.
final class DeadLetters: Sendable {
    private struct State {
        var snapshots: [String: DeadSnapshot] = [:]
        var jobs: [DeadJob] = []
        var running: [Int: Task<Void, Never>] = [:]
        var nextJob = 1

        func isBusy(_ queue: String) -> Bool {
            jobs.contains { $0.order.queue == queue && $0.progress.isRunning }
        }
    }

    private static let keptSnapshots = 4
    /// Seconds.
    private static let longAge = 60.0
    private static let keptJobs = 50
    /// How often the audit log is told how far a long job is.
    private static let reportInterval = Duration.seconds(60)

    private let configuration: WorkerConfiguration
    private let envelopes: Envelopes?
    private let broker: BrokerWatch
    private let changes: ChangeHub
    private let history: History
    private let redaction: Redaction
    private let logger: Logger
    private let reader: any QueueCalls
    private let state = Mutex(State())

    /// - Parameters:
    ///   - reader: A connection without consumers.
    ///   - redaction: Of what was said about them.
    init(
        celery: Celery,
        reader: any QueueCalls,
        broker: BrokerWatch,
        history: History,
        changes: ChangeHub,
        redaction: Redaction,
        logger: Logger
    ) {
        self.history = history
        self.redaction = redaction
        self.logger = logger
        configuration = celery.configuration
        envelopes = celery.envelopes
        self.broker = broker
        self.changes = changes
        self.reader = reader
    }

    // MARK: Reading

    /// What is in the queue of dead letters, not older than `age` seconds; while a job works on it, what was last read.
    ///
    /// - Throws: `AMQPError`, of kind `notFound` when there is no such queue.
    func snapshot(of queue: String, age: Double) async throws -> DeadSnapshot {
        guard broker.isDeadLetterQueue(queue) else {
            throw PageError.badRequest("cannot read \(queue): it is not a dead-letter queue")
        }
        if let cached = cachedSnapshot(of: queue, age: age) { return cached }
        // Every caller makes its own call, because a new call ends the connection's backoff after an outage. Calls run
        // one at a time, so only the first reads the queue.
        return try await reader.perform { [self] (queues) throws(BrokerError) in
            if let cached = cachedSnapshot(of: queue, age: age) { return cached }
            return try read(queue, from: queues)
        }
    }

    /// Nil if the queue must be read.
    private func cachedSnapshot(of queue: String, age: Double) -> DeadSnapshot? {
        let now = WallClock.seconds
        let (known, isBusy) = state.withLock { ($0.snapshots[queue], $0.isBusy(queue)) }
        if isBusy { return known ?? DeadSnapshot(queue: queue, time: now, letters: [], unread: 0) }
        return isRecent(known, age, now) ? known : nil
    }

    /// While the broker tells the same number, what was read is good for a minute: reading wears quorum queues out.
    private func isRecent(_ known: DeadSnapshot?, _ age: Double, _ now: Double) -> Bool {
        guard let known else { return false }
        if now - known.time < age { return true }
        return now - known.time < Self.longAge && broker.queue(known.queue)?.ready == known.letters.count + known.unread
    }

    /// The message, with as much of its body as is kept; nil when it is no longer there.
    func message(_ key: String, in queue: String) async throws -> DeadMessage? {
        try await snapshot(of: queue, age: 5).letters.first { $0.key == key }
    }

    /// All bytes of a message's body; nil when it is no longer there.
    func wholeBody(_ key: String, in queue: String) async throws -> [UInt8]? {
        guard let known = try await message(key, in: queue) else { return nil }
        if !known.isCut { return known.body }
        let limit = deliveryLimit(of: queue)
        return try await reader.perform { (queues) throws(BrokerError) -> [UInt8]? in
            let dead = DeadChannel(access: queues, queue: queue, deliveryLimit: limit, envelopes: nil)
            var (count, body) = (0, [UInt8]?.none)
            while body == nil, count < DeadSnapshot.maxCount, let (_, message, batch) = try dead.next() {
                count += 1
                if message.key == key, let delivery = batch.deliveries.first {
                    body = Array(batch.bytes[delivery.body])
                }
                try dead.renewIfWorn(batch)
            }
            return body
        }
    }

    /// Makes the next look a new one.
    func expire(_ queue: String) { state.withLock { $0.snapshots[queue] = nil } }

    private func read(_ queue: String, from queues: any QueueAccess) throws(BrokerError) -> DeadSnapshot {
        let count = try queues.status(of: queue).messages
        let limit = deliveryLimit(of: queue)
        let dead = DeadChannel(access: queues, queue: queue, deliveryLimit: limit, envelopes: envelopes)
        let (letters, _) = try dead.read(min(count, DeadSnapshot.maxCount), maxBytes: DeadSnapshot.maxBytes) {
            $0.redacted(redaction)
        }
        let unread = max(0, count - letters.count)
        let new = DeadSnapshot(queue: queue, time: WallClock.seconds, letters: letters, unread: unread)
        state.withLock { state in
            state.snapshots[queue] = new
            while state.snapshots.count > Self.keptSnapshots,
                let oldest = state.snapshots.min(by: { $0.value.time < $1.value.time })?.key
            {
                state.snapshots[oldest] = nil
            }
        }
        return new
    }

    /// As the management API tells. Without it a queue may have any: half of two is one.
    func deliveryLimit(of queue: String) -> Int? {
        guard broker.redis == nil else { return nil }
        guard let found = broker.queue(queue), !broker.picture.isPartial else { return DeliveryLimit.lowest }
        return found.deliveryLimit(brokerVersion: broker.picture.version.flatMap(RabbitMQVersion.init))
    }

    // MARK: Jobs

    /// The newest first.
    func jobs(of queue: String? = nil) -> [DeadJob] {
        state.withLock { $0.jobs.filter { queue == nil || $0.order.queue == queue }.reversed() }
    }

    /// Begins to requeue or drop, and returns when it has ended, or after `patience`.
    ///
    /// - Throws: `PageError.badRequest` while another job works on the same queue.
    func start(_ order: DeadOrder, check: RequeueCheck? = nil, patience: Duration = .seconds(2)) async throws -> DeadJob {
        guard broker.isDeadLetterQueue(order.queue) else {
            throw PageError.badRequest("cannot change \(order.queue): it is not a dead-letter queue")
        }
        let job = try state.withLock { state -> DeadJob in
            guard !state.isBusy(order.queue) else {
                throw PageError.badRequest(
                    "another job is running on \(order.queue); wait for it to finish or cancel it"
                )
            }
            let limit = deliveryLimit(of: order.queue)
            let job = DeadJob(id: state.nextJob, order: order, deliveryLimit: limit, envelopes: envelopes, check: check)
            state.nextJob += 1
            state.jobs.append(job)
            if state.jobs.count > Self.keptJobs { state.jobs.removeFirst(state.jobs.count - Self.keptJobs) }
            return job
        }
        let begin = ContinuousClock.now
        // What begins is written down first: this process may end before it could tell what came of it.
        if order.selection.isMany { await note(job, "begun") }
        let work = Task {
            let reports = Task {
                while (try? await Task.sleep(for: Self.reportInterval)) != nil { await self.note(job, job.line) }
            }
            await job.run(DeadChannel.connection(configuration)) { self.changes.announce(.queues) }
            reports.cancel()
            if ContinuousClock.now - begin > patience { await self.note(job, "ended: \(job.line)") }
            self.state.withLock { $0.running[job.id] = nil }
            self.expire(order.queue)
            await self.broker.look()
        }
        state.withLock { if job.progress.isRunning { $0.running[job.id] = work } }
        let waiting = Task { try? await Task.sleep(for: patience) }
        let early = Task {
            await work.value
            waiting.cancel()
        }
        _ = await waiting.value
        early.cancel()
        return job
    }

    func cancel(_ id: Int) -> Bool {
        state.withLock { $0.jobs.first { $0.id == id } }?.cancel() ?? false
    }

    /// Ends all jobs after the batches that are under way, and waits for that and for what the audit log says of it.
    func stop() async {
        let (jobs, running) = state.withLock { ($0.jobs, Array($0.running.values)) }
        for job in jobs { _ = job.cancel() }
        for work in running { await work.value }
    }

    private func note(_ job: DeadJob, _ outcome: String) async {
        let entry = AuditEntry(
            time: WallClock.seconds,
            who: job.order.who,
            address: "",
            action: job.order.deed.isDrop ? DropDeadLetters.name : RequeueDeadLetters.name,
            subject: job.order.queue,
            details: job.order.details,
            outcome: outcome,
            isError: job.progress.problem != nil
        )
        do {
            try await history.add(entry)
            changes.announce(.audit)
        } catch {
            logger.error("monitor: cannot write the audit log: \(error)")
        }
    }
}

extension History: TaskHistory {}
